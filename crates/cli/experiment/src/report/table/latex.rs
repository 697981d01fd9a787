//! Writes a table for pdflatex. It is ASCII, and needs no package and no font encoding beyond the default one.

use std::collections::BTreeSet;

use splay_chart::one_line;
use unicode_normalization::UnicodeNormalization;

use super::Table;
use super::align::{self, Column, MISSING, Piece};

/// Characters that are commands of the text mode. A row must not begin with `[` or `*`, which `\\` takes for its options.
#[rustfmt::skip]
const TEXT: [(char, &str); 36] = [
    ('&', "\\&"), ('%', "\\%"), ('#', "\\#"), ('_', "\\_"), ('[', "{[}"), ('*', "{*}"), ('~', "\\~{}"), ('^', "\\^{}"),
    ('"', "\\texttt{\\char34}"), ('`', "{`}"), ('ß', "{\\ss}"), ('æ', "{\\ae}"), ('Æ', "{\\AE}"), ('œ', "{\\oe}"),
    ('Œ', "{\\OE}"), ('ø', "{\\o}"), ('Ø', "{\\O}"), ('ł', "{\\l}"), ('Ł', "{\\L}"), ('ı', "{\\i}"), ('–', "{--}"),
    ('—', "{---}"), ('‘', "{`}"), ('’', "{'}"), ('“', "{``}"), ('”', "{''}"), ('…', "{\\dots}"), ('¡', "{!`}"),
    ('¿', "{?`}"), ('\u{a0}', "~"), ('\u{2009}', "\\,"), ('\u{202f}', "\\,"), ('½', "$\\frac12$"), ('¼', "$\\frac14$"),
    ('¾', "$\\frac34$"), ('⅓', "$\\frac13$"),
];

/// Characters that are symbols of the math mode.
#[rustfmt::skip]
const MATH: [(char, &str); 89] = [
    ('<', "<"), ('>', ">"), ('|', "|"), ('{', "\\{"), ('}', "\\}"), ('$', "\\mathdollar"), ('\\', "\\backslash"),
    ('−', "-"), ('±', "\\pm"), ('×', "\\times"), ('÷', "\\div"), ('·', "\\cdot"), ('°', "^\\circ"), ('′', "'"),
    ('≤', "\\leq"), ('≥', "\\geq"), ('≠', "\\neq"), ('≈', "\\approx"), ('≡', "\\equiv"), ('∼', "\\sim"),
    ('≪', "\\ll"), ('≫', "\\gg"), ('∝', "\\propto"), ('∞', "\\infty"), ('√', "\\surd"), ('∑', "\\sum"),
    ('∈', "\\in"), ('∅', "\\emptyset"), ('∪', "\\cup"), ('∩', "\\cap"), ('⊂', "\\subset"), ('⊆', "\\subseteq"),
    ('∧', "\\wedge"), ('∨', "\\vee"), ('¬', "\\neg"), ('⊥', "\\bot"), ('⊕', "\\oplus"), ('◇', "\\diamond"),
    ('→', "\\rightarrow"), ('←', "\\leftarrow"), ('↔', "\\leftrightarrow"), ('↑', "\\uparrow"), ('↓', "\\downarrow"),
    ('⇒', "\\Rightarrow"), ('⌈', "\\lceil"), ('⌉', "\\rceil"), ('⌊', "\\lfloor"), ('⌋', "\\rfloor"), ('ℓ', "\\ell"),
    ('•', "\\bullet"), ('†', "\\dagger"), ('µ', "\\mu"), ('∆', "\\Delta"), ('⁻', "^-"),
    ('α', "\\alpha"), ('β', "\\beta"), ('γ', "\\gamma"), ('δ', "\\delta"), ('ε', "\\varepsilon"), ('ϵ', "\\epsilon"),
    ('ζ', "\\zeta"), ('η', "\\eta"), ('θ', "\\theta"), ('ι', "\\iota"), ('κ', "\\kappa"), ('λ', "\\lambda"),
    ('μ', "\\mu"), ('ν', "\\nu"), ('ξ', "\\xi"), ('π', "\\pi"), ('ρ', "\\rho"), ('σ', "\\sigma"), ('τ', "\\tau"),
    ('υ', "\\upsilon"), ('φ', "\\varphi"), ('ϕ', "\\phi"), ('χ', "\\chi"), ('ψ', "\\psi"), ('ω', "\\omega"),
    ('Γ', "\\Gamma"), ('Δ', "\\Delta"), ('Θ', "\\Theta"), ('Λ', "\\Lambda"), ('Ξ', "\\Xi"), ('Π', "\\Pi"),
    ('Σ', "\\Sigma"), ('Φ', "\\Phi"), ('Ψ', "\\Psi"), ('Ω', "\\Omega"),
];

/// Combining accents with their commands.
#[rustfmt::skip]
const ACCENTS: [(char, char); 13] = [
    ('\u{300}', '`'), ('\u{301}', '\''), ('\u{302}', '^'), ('\u{303}', '~'), ('\u{304}', '='), ('\u{306}', 'u'),
    ('\u{307}', '.'), ('\u{308}', '"'), ('\u{30a}', 'r'), ('\u{30b}', 'H'), ('\u{30c}', 'v'), ('\u{323}', 'd'),
    ('\u{327}', 'c'),
];

/// Raised and lowered digits from 0 to 9, with their operator.
const SCRIPTS: [(&str, char); 2] = [("⁰¹²³⁴⁵⁶⁷⁸⁹", '^'), ("₀₁₂₃₄₅₆₇₈₉", '_')];

pub fn tabular(table: &Table) -> String {
    let columns = align::columns(&table.rows);
    let alignment: String = columns.iter().map(|column| if column.has_numbers { 'r' } else { 'l' }).collect();
    let row = |at: usize| line(columns.iter().map(|column| cell(column, at)));
    let body: String = (1..table.rows.len()).map(row).collect();
    let header = groups(&table.groups) + &row(0);
    format!(
        "\\begin{{tabular}}{{{alignment}}}\n  \\hline\n{header}  \\hline\n{body}  \\hline\n\\end{{tabular}}\n"
    )
}

fn line(cells: impl Iterator<Item = String>) -> String {
    format!("  {} \\\\\n", cells.collect::<Vec<_>>().join(" & "))
}

/// The row of the groups' headings, and a rule below each.
fn groups(groups: &[(String, usize)]) -> String {
    let (mut cells, mut rules, mut first) = (Vec::new(), String::new(), 1);
    for (heading, span) in groups {
        if heading.is_empty() {
            cells.extend(vec![String::new(); *span]);
        } else {
            cells.push(format!("\\multicolumn{{{span}}}{{c}}{{{}}}", escaped(&one_line(heading))));
            rules += &format!("\\cline{{{first}-{}}}", first + span - 1);
        }
        first += span;
    }
    if rules.is_empty() { String::new() } else { format!("{}  {rules}\n", line(cells.into_iter())) }
}

fn cell(column: &Column, row: usize) -> String {
    let pieces = &column.cells[row];
    if let [Piece::Text(text)] = &pieces[..] {
        // A short header stands above the middle of numbers with margins.
        let padded = column.cells.iter().map(|cell| align::join(cell, str::to_owned, str::to_owned));
        let is_centred = row == 0 && padded.skip(1).any(|cell| cell.contains('±') && cell.len() > text.len());
        return if is_centred {
            format!("\\multicolumn{{1}}{{c}}{{{}}}", escaped(text))
        } else {
            escaped(text)
        };
    }
    align::join(pieces, numeric, |room| format!("\\phantom{{{}}}", numeric(room)))
}

/// A piece of a cell that has a number.
fn numeric(piece: &str) -> String {
    match piece.split_once('e') {
        Some((digits, power)) => format!("${digits}\\cdot10^{{{power}}}$"),
        None if piece == MISSING => "--".to_owned(),
        None => escaped(piece).replace("(n =", "($n$ ="),
    }
}

/// Text as LaTeX prints it. A character that it lacks becomes its number, such as `[U+5E73]`.
fn escaped(text: &str) -> String {
    let characters: Vec<char> = text.nfc().collect();
    let one = |(at, &character): (usize, &char)| match (character, characters.get(at + 1)) {
        ('-', Some(next)) if at == 0 && next.is_ascii_digit() => "$-$".to_owned(),
        // Pairs of them would become one dash or quotation mark.
        ('-' | '\'', Some(&next)) if next == character => format!("{character}\\kern0pt"),
        _ => command(character).unwrap_or_else(|| format!("{{[}}U+{:04X}]", u32::from(character))),
    };
    characters.iter().enumerate().map(one).collect()
}

fn command(character: char) -> Option<String> {
    let find =
        |table: &[(char, &'static str)]| table.iter().find(|(of, _)| *of == character).map(|(_, code)| *code);
    let script = |(digits, operator): &(&str, char)| {
        digits.chars().position(|digit| digit == character).map(|digit| format!("${operator}{digit}$"))
    };
    find(&TEXT)
        .map(str::to_owned)
        .or_else(|| find(&MATH).map(|symbol| format!("${symbol}$")))
        .or_else(|| SCRIPTS.iter().find_map(script))
        .or_else(|| with_accents(character))
}

/// An ASCII character, with any accents on it.
fn with_accents(character: char) -> Option<String> {
    let mut parts = std::iter::once(character).nfd();
    let base = parts.next().filter(|base| character.is_ascii() || base.is_ascii_alphabetic())?;
    parts.try_fold(base.to_string(), |letter, accent| {
        let (_, command) = ACCENTS.iter().find(|(of, _)| *of == accent)?;
        Some(format!("\\{command}{{{letter}}}"))
    })
}

/// The characters of these texts that LaTeX cannot print.
pub fn missing_characters<'a>(texts: impl Iterator<Item = &'a String>) -> String {
    let all: BTreeSet<char> = texts.flat_map(|text| one_line(text).nfc().collect::<Vec<_>>()).collect();
    all.into_iter().filter(|character| command(*character).is_none()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_become_ascii() {
        for (text, latex) in [
            ("Größe é", "Gr\\\"{o}{\\ss}e \\'{e}"),
            ("log₂ µs", "log$_2$ $\\mu$s"),
            ("--fast", "-\\kern0pt-fast"),
            ("-5%", "$-$5\\%"),
            ("平", "{[}U+5E73]"),
        ] {
            assert_eq!(escaped(text), latex);
        }
        assert_eq!(missing_characters(["α 平\u{1}é".to_owned()].iter()), "平");
    }
}
