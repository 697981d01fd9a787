//! Explains syntax errors by looking for Python's syntax among the tokens of the offending line.

use splay_compat::lexer::{Lexer, TokenKind};

use super::python;

const COMMENT: &str = "comments start with `--`; `#` is the length operator";
const LIST: &str = "lists use braces: `{}`, `{ 1, 2, 3 }`";
const DICT: &str = "write a dict as `{ name = value }`, or as `{ [key] = value }` for any other key";
const FUNCTION: &str = "define a function with `local function name(a, b) ... end`";

/// Statements that Lua doesn't have, by their first word.
const STATEMENTS: &[(&[&str], &str)] = &[
    (&["elif", "elsif"], "Lua spells it `elseif`: `elseif condition then`"),
    (&["def", "async"], FUNCTION),
    (
        &["class"],
        "Lua has no classes; use a table, and define its methods with `function object:method() ... end`",
    ),
    (&["import", "from"], "load a module with `local name = require \"name\"`"),
    (&["try", "except", "finally"], "catch errors with `local ok, reason = pcall(function() ... end)`"),
    (&["raise"], "raise an error with `error(\"message\")`"),
    (&["pass"], "Lua has no `pass`; just leave the block empty"),
    (&["del"], "delete a key with `t[key] = nil`, or a list element with `table.remove(list, index)`"),
    (&["global", "nonlocal"], "leave this line out: a function can assign to any variable that it can see"),
    (&["with"], "Lua has no `with`; open the file with `io.open`, and close it with `file:close()`"),
    (&["print", "assert"], "put parentheses around the arguments"),
    (&["await"], "Lua has no `await`; just call the function"),
];

/// Sequences of tokens that are never valid Lua. `NAME` stands for any name, and `STRING` and `NUMBER` for any literal.
const SEQUENCES: &[(&[&str], &str)] = &[
    (&["/ /"], "Lua has no `//`; write `math.floor(a / b)` to divide, or `--` to start a comment"),
    (&["* *"], "write a power as `a ^ b`"),
    (&["+ +"], "Lua has no `++`; write `x = x + 1`"),
    (&["== ="], "compare with `==`"),
    (&["< >"], "write \"not equal\" as `~=`"),
    (&["lambda NAME", "lambda :"], "write an anonymous function as `function(x) return x + 1 end`"),
    (&["NAME is", "] is", ") is"], "compare with `==` and `~=`: `x == nil`, `x ~= nil`"),
    (&["{ STRING :", ", STRING :", "{ NUMBER :", "{ STRING =", ", STRING =", "{ NUMBER ="], DICT),
    (
        &["[ :", ": ]", "[ NUMBER :", ": NUMBER ]", ": NAME ]"],
        "Lua has no slices; use `text:sub(i, j)` for a string, or `{ unpack(list, i, j) }` for a list",
    ),
];

/// A token, reduced to what the patterns need.
struct Word<'a> {
    kind: TokenKind,
    text: &'a str,
}

impl Word<'_> {
    fn is(&self, pattern: &str) -> bool {
        const KEYWORDS: &str =
            "and break do else elseif end for function if in local not or repeat return then until while";
        match pattern {
            "NAME" => {
                self.kind == TokenKind::Word && !KEYWORDS.split(' ').any(|keyword| keyword == self.text)
            }
            "STRING" => self.kind == TokenKind::String,
            "NUMBER" => self.kind == TokenKind::Number,
            _ => self.text == pattern,
        }
    }

    fn is_any(&self, patterns: &str) -> bool {
        patterns.split(' ').any(|pattern| self.is(pattern))
    }

    fn ends_operand(&self) -> bool {
        self.is_any("NAME STRING NUMBER ) ] }")
    }
}

struct Line<'a> {
    text: &'a str,
    words: Vec<Word<'a>>,
}

impl<'a> Line<'a> {
    fn new(text: &'a str) -> Line<'a> {
        let (mut lexer, mut words) = (Lexer::new(text.as_bytes()), Vec::new());
        loop {
            let token = lexer.next_token();
            match (token.kind, text.get(token.start..token.end)) {
                (TokenKind::End | TokenKind::Broken, _) | (_, None) => return Line { text, words },
                (kind, Some(text)) => words.push(Word { kind, text }),
            }
        }
    }

    /// The index at which a sequence of tokens first occurs.
    fn find(&self, sequence: &str) -> Option<usize> {
        let patterns: Vec<&str> = sequence.split(' ').collect();
        let matches =
            |words: &[Word<'_>]| words.iter().zip(&patterns).all(|(word, pattern)| word.is(pattern));
        self.words.windows(patterns.len()).position(matches)
    }

    fn has(&self, sequence: &str) -> bool {
        self.find(sequence).is_some()
    }

    fn starts_with(&self, patterns: &str) -> bool {
        self.words.first().is_some_and(|word| word.is_any(patterns))
    }

    fn ends_with(&self, patterns: &str) -> bool {
        self.words.last().is_some_and(|word| word.is_any(patterns))
    }

    /// The innermost bracket that is still open at a token.
    fn bracket_around(&self, index: usize) -> Option<&str> {
        let mut open = Vec::new();
        for word in &self.words[..index] {
            if word.is_any("( [ {") {
                open.push(word.text);
            } else if word.is_any(") ] }") {
                open.pop();
            }
        }
        open.pop()
    }

    /// Finds a mistake that shows in this line alone.
    fn mistake(&self) -> Option<&'static str> {
        self.foreign_statement().or_else(|| self.foreign_expression()).or_else(|| self.block_header())
    }

    fn foreign_statement(&self) -> Option<&'static str> {
        if let Some(hint) = python::triple_quotes(self.text) {
            return Some(hint);
        }
        let first = self.words.first()?;
        if first.is("#") || self.text.contains(" # ") && self.has("# NAME") {
            return Some(COMMENT);
        }
        if self.has("local def") {
            return Some(FUNCTION);
        }
        // These words aren't reserved, so they may also be the program's own variables.
        let is_variable = self.words.get(1).is_some_and(|word| word.is_any("= . , [ (")) && !first.is("elif");
        let (_, hint) = STATEMENTS.iter().find(|(words, _)| !is_variable && words.contains(&first.text))?;
        Some(hint)
    }

    fn foreign_expression(&self) -> Option<&'static str> {
        let follows_operand = |index: usize| index > 0 && self.words[index - 1].ends_operand();
        if self.find("for").is_some_and(|at| {
            follows_operand(at) && self.bracket_around(at).is_some() && !self.has("function")
        }) {
            return Some("Lua has no comprehensions; fill the table in a `for` loop");
        }
        if let Some((_, hint)) =
            SEQUENCES.iter().find(|(sequences, _)| sequences.iter().any(|one| self.has(one)))
        {
            return Some(hint);
        }
        if self.has("in") && !self.has("for") {
            return Some(
                "`in` only works in a `for` loop; test a key with `t[key] ~= nil`, or search a list with a loop",
            );
        }
        if self.find("if").is_some_and(follows_operand) && self.has("else") && !self.has("then") {
            return Some("write `a if condition else b` as `condition and a or b`");
        }
        for (index, word) in self.words.iter().enumerate() {
            let before = &self.words[..index];
            let is_key = matches!(before.last(), Some(word) if word.is_any("{ ,"));
            if word.is("[") && !follows_operand(index) && !is_key && index > 0 {
                return Some(LIST);
            }
            let is_grouping = word.is("(")
                && !follows_operand(index)
                && !matches!(before.last(), Some(word) if word.is("function"));
            if is_grouping
                && matches!(&self.words[index + 1..], [first, comma, ..] if first.ends_operand() && !first.is(")") && comma.is(","))
            {
                return Some(
                    "Lua has no tuples; use a table, `{ a, b }`, or list the values without parentheses",
                );
            }
        }
        None
    }

    fn block_header(&self) -> Option<&'static str> {
        let has_body = self.starts_with("if elseif while for")
            && !self.has("then")
            && !self.has("do")
            && self.text.contains(": ");
        if !self.ends_with(":") && !has_body {
            return None;
        }
        Some(match self.words[0].text {
            "if" | "elseif" => "Lua doesn't use a colon here; write `if condition then ... end`",
            "while" => "Lua doesn't use a colon here; write `while condition do ... end`",
            "for" => {
                "Lua doesn't use a colon here; write `for i = 1, n do ... end` or `for _, x in ipairs(list) do ... end`"
            }
            _ => "Lua doesn't use a colon here; leave it out, and close the block with `end`",
        })
    }

    /// Explains an error that Lua reports at one of this line's tokens.
    fn mistake_near(&self, near: &str) -> Option<&'static str> {
        let in_brackets = |sequence, bracket| {
            self.find(sequence).is_some_and(|at| self.bracket_around(at) == Some(bracket))
        };
        Some(match near {
            "." | "[" if self.has("local NAME .") || self.has("local NAME [") => {
                "leave out `local`, which only declares plain variables"
            }
            "[" => LIST,
            _ if self.has("[ NAME ,") || self.has("[ NUMBER ,") || self.has("[ STRING ,") => {
                "a list uses braces, `{ 1, 2 }`, and an index takes a single key, `t[i][j]`"
            }
            "#" => COMMENT,
            "=" if self.starts_with("if elseif while until") => "compare with `==`; a single `=` assigns",
            "=" if self.has("function") && !self.ends_with("end") => {
                "parameters can't have defaults; start the function with `x = x or default`"
            }
            "=" if self
                .words
                .iter()
                .enumerate()
                .any(|(at, word)| word.is("=") && self.bracket_around(at) == Some("(")) =>
            {
                "Lua has no keyword arguments; pass the values in order"
            }
            "=" if self.has("= NAME =") => "assignments can't be chained; write `a, b = 0, 0`",
            "=" if self.find(", NAME =").is_some_and(|at| self.bracket_around(at).is_none()) => {
                "to assign several variables, list them all on the left: `a, b = 1, 2`"
            }
            "*" if self.has("( *") || self.has(", *") => {
                "use `...` for extra parameters, and `unpack(list)` to spread a list"
            }
            _ if self.find("NAME :") == Some(0) && !self.has("(") => DICT,
            _ if in_brackets("NAME :", "{") || self.has("STRING :") && !self.has("(") => DICT,
            _ if self.has("STRING . NAME") || self.has("STRING : NAME") => {
                let method =
                    self.find("STRING . NAME").and_then(|at| python::method(self.words[at + 2].text));
                method.unwrap_or(
                    "put a string literal in parentheses to call a method on it: `(\"%d\"):format(n)`",
                )
            }
            _ => return None,
        })
    }
}

/// Returns a hint for the syntax error that Lua reports with `message` at line `number` of `source`.
pub fn syntax_hint(message: &str, source: &str, number: usize) -> Option<String> {
    let lines: Vec<Line<'_>> = source.lines().take(number).map(Line::new).collect();
    let near = message.rsplit_once(" near '").and_then(|(_, near)| near.strip_suffix('\'')).unwrap_or("");
    let (current, earlier) = match lines.split_last() {
        Some((current, earlier)) if near != "<eof>" => (Some(current), earlier),
        _ => (None, &lines[..]),
    };
    // Lua often only notices a mistake when it reads the first token of the next line.
    let is_late = current.is_none_or(|line| line.words.first().is_some_and(|word| word.text == near));
    let previous = earlier.iter().rfind(|line| !line.words.is_empty());
    // After a colon, it even accepts the next line as a method call.
    let unfinished = earlier
        .iter()
        .find(|line| line.ends_with(":") && line.starts_with("if elseif for while"))
        .or(previous.filter(|line| is_late || line.ends_with(":")));
    let habit = unfinished
        .and_then(Line::mistake)
        .or_else(|| current?.mistake())
        .or_else(|| current?.mistake_near(near));
    if let Some(habit) = habit {
        return Some(habit.to_owned());
    }
    let hint = if message.contains("'then' expected") {
        "`if` and `elseif` need `then` after the condition"
    } else if message.contains("'do' expected") {
        "`for` and `while` need `do` before the loop's body"
    } else if message.contains("'end' expected")
        && previous.is_some_and(|line| line.starts_with("return break"))
        && near != "<eof>"
        && near != ")"
    {
        "`return` and `break` must come last in their block, so an `end` is probably missing"
    } else if message.contains("'end' expected")
        || near == ")" && current.is_some_and(|line| line.has("end )"))
    {
        return Some(missing_end(&lines));
    } else if message.contains("'<eof>' expected near 'end'")
        || message.contains("')' expected") && near == "end"
    {
        "either there's one `end` too many, or a `)` is missing"
    } else if message.contains("')' expected") {
        "a `)` is missing, or a comma or `..` between two values"
    } else if message.contains("'}' expected") {
        "a `}` is missing, or a comma between two entries"
    } else if message.contains("'=' expected")
        && unfinished.is_some_and(|line| line.text.trim_end().ends_with("--"))
    {
        "Lua has no `--` operator; write `x = x - 1`"
    } else if message.contains("'=' expected") {
        "an expression can't stand on its own; call a function with `()`, assign with `=`, or `return` the value"
    } else if message.contains("'<name>' expected") && near.chars().all(char::is_alphabetic) {
        return Some(format!("`{near}` is a reserved word, so choose another name"));
    } else {
        return None;
    };
    Some(hint.to_owned())
}

/// Lua blames the outermost block for a missing `end`. The indentation usually shows which block really lacks it.
fn missing_end(lines: &[Line<'_>]) -> String {
    if let Some(index) = lines.iter().position(|line| line.has("else if")) {
        return format!(
            "`else if` on line {} opens a second block that needs its own `end`; write `elseif`",
            index + 1
        );
    }
    let indentation = |line: &Line<'_>| line.text.len() - line.text.trim_start().len();
    let count = |line: &Line<'_>, words| line.words.iter().filter(|word| word.is_any(words)).count();
    let is_unclosed = |index: &usize| {
        let line = &lines[*index];
        let mut later = lines[index + 1..]
            .iter()
            .filter(|next| !next.words.is_empty() && !next.starts_with("else elseif"));
        let closing = later.find(|next| indentation(next) <= indentation(line));
        count(line, "function if do") > count(line, "end")
            && closing.is_none_or(|next| !next.starts_with("end") || indentation(next) < indentation(line))
    };
    match (0..lines.len()).find(is_unclosed) {
        Some(index) => format!(
            "judging by the indentation, the block that starts on line {} is missing its `end`",
            index + 1
        ),
        None => "every `function`, `if`, `for` and `while` needs its own `end`".to_owned(),
    }
}
