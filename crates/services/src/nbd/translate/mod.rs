//! Translates an nbdkit script that runs on LuaJIT, wherever LuaJIT would differ from Lua 5.3. `splay.nbd.operators`
//! provides the table `__op`.
//!
//! * `a // b` becomes `__op.idiv(a, b)`, and so do the bitwise operators, `+`, `-` and `*`, under their metamethods' names.
//! * `a .. b` becomes `__op.text(a) .. __op.text(b)`.
//! * `s:match(p)` becomes `__op.receiver(s):match(p)`.
//! * A hexadecimal literal from 2^63 becomes negative, and one with more than 53 bits is given to the operators as text.
//!
//! Line numbers stay. The parser only finds the ends of operands: LuaJIT reports invalid source.

use std::borrow::Cow;
use std::cmp::Reverse;

use splay_compat::lexer::{Lexer, Token, TokenKind};
use splay_runtime::vm::BYTECODE;

/// Deepest nesting followed. LuaJIT refuses more than 200 levels itself, each of which has up to three here.
const MAX_LEVELS: usize = 700;

/// Ends a call. The parentheses around it prevent a tail call, which would hide the caller's line from
/// errors.
const CLOSE: &str = "))";

/// Operators that LuaJIT has, but whose results it may round.
const ARITHMETIC: [&str; 3] = ["add", "sub", "mul"];

/// Methods of strings and files that `splay.nbd.library` replaces.
const METHODS: [&[u8]; 10] =
    [b"close", b"find", b"format", b"gmatch", b"gsub", b"match", b"pack", b"packsize", b"unpack", b"write"];

/// Precedence of unary operators.
const UNARY: u8 = 12;

pub struct Translation {
    pub source: Vec<u8>,
    /// Whether the source uses `//` or a bitwise operator.
    pub has_new_operators: bool,
}

/// Returns `None` if the source needs no change, or isn't Lua source.
pub fn rewrite(source: &[u8]) -> Option<Translation> {
    let first_line = match source.first() {
        Some(b'#') => memchr::memchr2(b'\n', b'\r', source).unwrap_or(source.len()),
        Some(&BYTECODE) => return None,
        _ => 0,
    };
    let code = &source[first_line..];
    let mut finder = Finder {
        source: code,
        has_new_operators: false,
        tokens: tokens(code),
        next: 0,
        levels: 0,
        starts: Vec::new(),
        others: Vec::new(),
        bitwise_operands: Vec::new(),
    };
    finder.block(Close::End).ok()?;
    finder.change_wide_literals();
    (!finder.others.is_empty())
        .then(|| Translation { has_new_operators: finder.has_new_operators, source: finder.apply() })
}

/// Value of an integer literal in Lua 5.3; `None` for a fraction, and for a decimal beyond 64 bits.
fn integer(literal: &[u8]) -> Option<i64> {
    match literal {
        [b'0', b'x' | b'X', digits @ ..] if !digits.is_empty() => digits
            .iter()
            .try_fold(0, |value: i64, digit| Some(value << 4 | i64::from(char::from(*digit).to_digit(16)?))),
        _ => std::str::from_utf8(literal).ok()?.parse().ok(),
    }
}

/// Whether an operand is a constant float, such as `1e9` or `2^63`.
fn is_float(operand: &[u8]) -> bool {
    integer(operand).is_none()
        && String::from_utf8_lossy(operand).split('^').all(|part| part.trim().parse::<f64>().is_ok())
}

/// All tokens, `//`, `<<` and `>>` as one each.
pub fn tokens(source: &[u8]) -> Vec<Token> {
    let mut lexer = Lexer::new(source);
    let mut tokens: Vec<Token> = Vec::new();
    loop {
        let token = lexer.next_token();
        if let Some(last) = tokens.last_mut() {
            let (before, here) = (&source[last.start..last.end], &source[token.start..token.end]);
            let double = before == here && matches!(here, b"/" | b"<" | b">");
            if double && last.end == token.start {
                last.end = token.end;
                continue;
            }
        }
        tokens.push(token);
        if matches!(token.kind, TokenKind::End | TokenKind::Broken) {
            return tokens;
        }
    }
}

/// The source is not Lua, or too deeply nested.
struct Unreadable;

/// Word that ends a block.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Close {
    Word,
    End,
}

struct Finder<'a> {
    source: &'a [u8],
    has_new_operators: bool,
    tokens: Vec<Token>,
    next: usize,
    levels: usize,
    /// Offset and opening text of each call, inner calls first.
    starts: Vec<(usize, String)>,
    /// Bytes to replace: offset, length and replacement.
    others: Vec<(usize, usize, Cow<'static, str>)>,
    /// Operands of operators on bits.
    bitwise_operands: Vec<Extent>,
}

/// Range of an operand or expression.
type Extent = (usize, usize);

impl Finder<'_> {
    fn token(&self) -> Token {
        self.tokens[self.next]
    }

    fn text(&self) -> &[u8] {
        let token = self.token();
        &self.source[token.start..token.end]
    }

    fn advance(&mut self) {
        if self.next + 1 < self.tokens.len() {
            self.next += 1;
        }
    }

    fn is(&self, mark: u8) -> bool {
        self.token().kind == TokenKind::Punctuation(mark)
    }

    fn deeper<T>(&mut self, f: impl FnOnce(&mut Self) -> Result<T, Unreadable>) -> Result<T, Unreadable> {
        self.levels += 1;
        if self.levels > MAX_LEVELS {
            return Err(Unreadable);
        }
        let result = f(self);
        self.levels -= 1;
        result
    }

    /// Reads statements up to the closing word, which it skips, or to the end.
    fn block(&mut self, close: Close) -> Result<(), Unreadable> {
        self.deeper(|this| {
            loop {
                match this.token().kind {
                    TokenKind::End => return if close == Close::End { Ok(()) } else { Err(Unreadable) },
                    TokenKind::Broken => return Err(Unreadable),
                    _ => {}
                }
                match this.text() {
                    b"end" | b"until" => {
                        this.advance();
                        return if close == Close::Word { Ok(()) } else { Err(Unreadable) };
                    }
                    b"do" | b"if" | b"repeat" => {
                        this.advance();
                        this.block(Close::Word)?;
                    }
                    _ => this.item()?,
                }
            }
        })
    }

    /// Reads an expression, a key of a table constructor, or a token that begins neither.
    fn item(&mut self) -> Result<(), Unreadable> {
        if self.is(b'[') {
            self.nested(b']')?;
        } else if self.expression(0)?.is_none() {
            if matches!(self.token().kind, TokenKind::End | TokenKind::Broken) {
                return Err(Unreadable);
            }
            self.advance();
        }
        Ok(())
    }

    /// Reads a pair of brackets and its content. Returns the end of the closing bracket.
    fn nested(&mut self, close: u8) -> Result<usize, Unreadable> {
        self.deeper(|this| {
            this.advance();
            while !this.is(close) {
                this.item()?;
            }
            let end = this.token().end;
            this.advance();
            Ok(end)
        })
    }

    /// Left and right precedence of the binary operator that is here, and its name if a function can replace it.
    fn binary(&self) -> Option<(u8, u8, Option<&'static str>)> {
        Some(match self.text() {
            b"or" => (1, 1, None),
            b"and" => (2, 2, None),
            b"<" | b">" | b"<=" | b">=" | b"~=" | b"==" => (3, 3, None),
            b"|" => (4, 4, Some("bor")),
            b"~" => (5, 5, Some("bxor")),
            b"&" => (6, 6, Some("band")),
            b"<<" => (7, 7, Some("shl")),
            b">>" => (7, 7, Some("shr")),
            // Only its operands change, so it can be read from the left.
            b".." => (9, 9, Some("text")),
            b"+" => (10, 10, Some("add")),
            b"-" => (10, 10, Some("sub")),
            b"*" => (11, 11, Some("mul")),
            b"/" | b"%" => (11, 11, None),
            b"//" => (11, 11, Some("idiv")),
            b"^" => (14, 13, None),
            _ => return None,
        })
    }

    /// Reads an expression of operators that bind more closely than `limit`. Returns `None` if none begins
    /// here.
    fn expression(&mut self, limit: u8) -> Result<Option<Extent>, Unreadable> {
        self.deeper(|this| {
            let first = this.token();
            let mut whole = match this.text() {
                b"~" | b"-" | b"#" | b"not" => {
                    let name = (this.text() == b"~").then_some("bnot");
                    this.advance();
                    let Some(operand) = this.expression(UNARY)? else { return Ok(None) };
                    this.replace_operator(name, first, &[operand]);
                    (first.start, operand.1)
                }
                _ => match this.operand()? {
                    Some(operand) => operand,
                    None => return Ok(None),
                },
            };
            let mut is_concatenation = false;
            while let Some((left, right, name)) = this.binary() {
                if left <= limit {
                    break;
                }
                let operator = this.token();
                this.advance();
                let Some(operand) = this.expression(right)? else { break };
                if name == Some("text") {
                    if !is_concatenation {
                        this.call("text", whole.0, whole.1);
                    }
                    this.call("text", operand.0, operand.1);
                    is_concatenation = true;
                } else {
                    this.replace_operator(name, operator, &[whole, operand]);
                }
                whole.1 = operand.1;
            }
            Ok(Some(whole))
        })
    }

    /// Replaces an operator with one or two operands by a call.
    fn replace_operator(&mut self, name: Option<&'static str>, operator: Token, operands: &[Extent]) {
        let Some(name) = name else { return };
        if !ARITHMETIC.contains(&name) {
            self.has_new_operators = true;
            if name != "idiv" {
                self.bitwise_operands.extend(operands);
            }
        } else if operands.iter().any(|&(start, end)| is_float(&self.source[start..end])) {
            // Lua 5.3 rounds this result too.
            return;
        }
        let (first, last) = (operands[0], operands[operands.len() - 1]);
        let separator = if operands.len() == 2 { "," } else { "" };
        self.others.push((operator.start, operator.end - operator.start, separator.into()));
        self.call(name, first.0.min(operator.start), last.1);
    }

    fn call(&mut self, name: &'static str, start: usize, end: usize) {
        self.starts.push((start, format!("(__op.{name}(")));
        self.others.push((end, 0, CLOSE.into()));
    }

    /// Replaces integer literals that LuaJIT reads as another number.
    fn change_wide_literals(&mut self) {
        for token in self.tokens.iter().filter(|token| token.kind == TokenKind::Number) {
            let Some(value) = integer(&self.source[token.start..token.end]) else { continue };
            let is_operand = || self.bitwise_operands.contains(&(token.start, token.end));
            let text = if (value as f64) as i128 == i128::from(value) {
                if value >= 0 {
                    continue;
                }
                format!("({value})")
            } else if !self.has_new_operators {
                continue;
            } else if is_operand() {
                format!("\"{value:#x}\"")
            } else {
                // Raises the operators' error for a result that no number holds.
                format!("(__op.bor(\"{value:#x}\",0))")
            };
            self.others.push((token.start, token.end - token.start, text.into()));
        }
    }

    fn operand(&mut self) -> Result<Option<Extent>, Unreadable> {
        let first = self.token();
        match first.kind {
            TokenKind::String | TokenKind::Number | TokenKind::Dots => {
                self.advance();
                return Ok(Some((first.start, first.end)));
            }
            TokenKind::Punctuation(b'{') => return Ok(Some((first.start, self.nested(b'}')?))),
            TokenKind::Punctuation(b'(') => {
                let end = self.nested(b')')?;
                return Ok(Some((first.start, self.suffixes(first.start, end)?)));
            }
            TokenKind::Word => {}
            _ => return Ok(None),
        }
        match self.text() {
            b"function" => {
                while !self.is(b'(') {
                    if matches!(self.token().kind, TokenKind::End | TokenKind::Broken) {
                        return Err(Unreadable);
                    }
                    self.advance();
                }
                self.nested(b')')?;
                self.block(Close::Word)?;
                Ok(Some((first.start, self.tokens[self.next - 1].end)))
            }
            b"nil" | b"true" | b"false" => {
                self.advance();
                Ok(Some((first.start, first.end)))
            }
            b"and" | b"break" | b"do" | b"else" | b"elseif" | b"end" | b"for" | b"if" | b"in" | b"local"
            | b"not" | b"or" | b"repeat" | b"return" | b"then" | b"until" | b"while" => Ok(None),
            _ => {
                self.advance();
                Ok(Some((first.start, self.suffixes(first.start, first.end)?)))
            }
        }
    }

    /// Reads fields, indices and arguments after a name or parentheses.
    fn suffixes(&mut self, start: usize, mut end: usize) -> Result<usize, Unreadable> {
        loop {
            let token = self.token();
            end = match token.kind {
                TokenKind::Punctuation(b'.' | b':') => {
                    self.advance();
                    if token.kind == TokenKind::Punctuation(b':') && METHODS.contains(&self.text()) {
                        // This may begin a statement, where a parenthesis would continue the previous one.
                        self.starts.push((start, " __op.receiver(".to_owned()));
                        self.others.push((end, 0, ")".into()));
                    }
                    let name = self.token().end;
                    self.advance();
                    name
                }
                TokenKind::Punctuation(b'[') => self.nested(b']')?,
                TokenKind::Punctuation(b'(') => self.nested(b')')?,
                TokenKind::Punctuation(b'{') => self.nested(b'}')?,
                TokenKind::String => {
                    self.advance();
                    token.end
                }
                _ => return Ok(end),
            };
        }
    }

    fn apply(self) -> Vec<u8> {
        // At one offset the outer call begins first, before the other edits.
        let mut edits: Vec<(usize, usize, Cow<'static, str>)> =
            self.starts.into_iter().rev().map(|(at, text)| (at, 0, text.into())).collect();
        edits.extend(self.others);
        edits.sort_by_key(|(at, removed, text)| (*at, Reverse(text == CLOSE), *removed > 0));
        let mut made = Vec::with_capacity(self.source.len() + edits.len() * 8);
        let mut copied = 0;
        for (at, removed, text) in edits {
            made.extend_from_slice(&self.source[copied..at]);
            made.extend_from_slice(text.as_bytes());
            copied = at + removed;
        }
        made.extend_from_slice(&self.source[copied..]);
        made
    }
}

#[cfg(test)]
mod tests;
