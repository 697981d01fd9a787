//! Lua 5.3's operators in source for LuaJIT. `a // b` becomes `__op_idiv(a, b)`: the name is that of the operator's
//! metamethod, and the loader of the source provides the function. Line numbers stay. The parser only finds the ends
//! of operands: LuaJIT reports invalid source.

use std::borrow::Cow;
use std::cmp::Reverse;

use super::lexer::{Lexer, Token, TokenKind};

/// Deepest nesting followed. LuaJIT refuses more than 200 levels itself, each of which has up to three here.
const MAX_LEVELS: usize = 700;

/// Ends a call. The parentheses around it prevent a tail call, which would hide the caller's line from
/// errors.
const CLOSE: &str = "))";

/// Operators that LuaJIT has, but only for floats.
const ARITHMETIC: [&str; 7] = ["add", "sub", "mul", "div", "mod", "pow", "unm"];

/// Precedence of unary operators.
const UNARY: u8 = 12;

/// Part of the language that becomes calls.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scope {
    /// `//` and the operators on bits. Numbers have 53 bits. So a hexadecimal literal from 2^63 becomes the negative
    /// number that it is in Lua 5.3, and a literal with more bits is given to the operators as text.
    Bits,
    /// Everything that depends on whether a number is an integer: all operators but comparisons, and
    /// * `t[k]` becomes `t[__op_key(k)]`;
    /// * `for i = a, b` becomes `for i in __op_range(a, b, 1)`;
    /// * `for i = 1, b` becomes `for i = 1, __op_limit(b)`;
    /// * `1.0` becomes `__op_literal("1.0")`, as does any literal but a fraction and an integer of 32 bits.
    Numbers,
}

/// The source with calls in place of the operators; the same if it has none.
pub fn rewrite(source: &[u8], scope: Scope) -> Cow<'_, [u8]> {
    let first_line = match source.first() {
        Some(b'#') => memchr::memchr2(b'\n', b'\r', source).unwrap_or(source.len()),
        _ => 0,
    };
    let code = &source[first_line..];
    let mut finder = Finder {
        source: code,
        scope,
        tokens: tokens(code),
        next: 0,
        levels: 0,
        starts: Vec::new(),
        others: Vec::new(),
        bitwise_operands: Vec::new(),
    };
    if finder.block(Close::End).is_err() {
        return Cow::Borrowed(code);
    }
    match scope {
        Scope::Bits => finder.change_wide_literals(),
        Scope::Numbers => finder.quote_literals(),
    }
    if finder.starts.is_empty() && finder.others.is_empty() {
        return Cow::Borrowed(code);
    }
    Cow::Owned(finder.apply())
}

/// Value of an integer literal in Lua 5.3; `None` for a fraction, and for a decimal beyond 64 bits.
pub fn integer(literal: &[u8]) -> Option<i64> {
    match literal {
        [b'0', b'x' | b'X', digits @ ..] if !digits.is_empty() => digits
            .iter()
            .try_fold(0, |value: i64, digit| Some(value << 4 | i64::from(char::from(*digit).to_digit(16)?))),
        _ => std::str::from_utf8(literal).ok()?.parse().ok(),
    }
}

fn is_small_integer(literal: &[u8]) -> bool {
    integer(literal).is_some_and(|value| u32::try_from(value).is_ok())
}

/// Whether the value of a literal tells its type in Lua 5.3.
fn is_plain(literal: &[u8]) -> bool {
    let float = std::str::from_utf8(literal).ok().and_then(|text| text.parse::<f64>().ok());
    is_small_integer(literal) || float.is_some_and(|value| value.fract() != 0.0)
}

/// All tokens, `//`, `<<` and `>>` as one each.
fn tokens(source: &[u8]) -> Vec<Token> {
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
    scope: Scope,
    tokens: Vec<Token>,
    next: usize,
    levels: usize,
    /// Offset and operator of each call, inner calls first.
    starts: Vec<(usize, &'static str)>,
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
                    b"for" if this.scope == Scope::Numbers => this.loop_header()?,
                    _ => this.item()?,
                }
            }
        })
    }

    /// Reads `for NAME`, and the rest of the header of a numeric loop.
    fn loop_header(&mut self) -> Result<(), Unreadable> {
        self.advance();
        self.advance();
        if !self.is(b'=') {
            return Ok(());
        }
        let equals = self.token();
        let mut values = Vec::new();
        while values.is_empty() || self.is(b',') {
            self.advance();
            values.push(self.expression(0)?.ok_or(Unreadable)?);
        }
        let end = match values[..] {
            // Such a loop counts in small integers, so LuaJIT's own loop is right, and much faster.
            [first, limit] if is_small_integer(&self.source[first.0..first.1]) => {
                self.call("limit", limit.0, limit.1);
                return Ok(());
            }
            [_, _] => ",1)",
            [_, _, _] => ")",
            _ => return Err(Unreadable),
        };
        self.others.push((equals.start, 1, " in __op_range(".into()));
        self.others.push((self.token().start, 0, end.into()));
        Ok(())
    }

    /// Reads `[key]`. Returns the end of the closing bracket.
    fn index(&mut self) -> Result<usize, Unreadable> {
        let (bracket, first) = (self.token(), self.next + 1);
        let end = self.nested(b']')?;
        let key = self.tokens[first];
        let is_constant = self.next == first + 2
            && (key.kind == TokenKind::String || is_plain(&self.source[key.start..key.end]));
        let is_empty = key.end == end;
        if self.scope == Scope::Numbers && !is_constant && !is_empty {
            self.call("key", bracket.end, end - 1);
        }
        Ok(end)
    }

    /// Reads an expression, a key of a table constructor, or a token that begins neither.
    fn item(&mut self) -> Result<(), Unreadable> {
        if self.is(b'[') {
            self.index()?;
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
            b".." => (9, 8, None),
            b"+" => (10, 10, Some("add")),
            b"-" => (10, 10, Some("sub")),
            b"*" => (11, 11, Some("mul")),
            b"/" => (11, 11, Some("div")),
            b"%" => (11, 11, Some("mod")),
            b"//" => (11, 11, Some("idiv")),
            b"^" => (14, 13, Some("pow")),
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
                    let name = match this.text() {
                        b"~" => Some("bnot"),
                        b"-" => Some("unm"),
                        _ => None,
                    };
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
            while let Some((left, right, name)) = this.binary() {
                if left <= limit {
                    break;
                }
                let operator = this.token();
                this.advance();
                if this.scope == Scope::Numbers && this.text().ends_with(b"=") {
                    // LuaJIT has `a += b`, which would bypass the functions. With a space it is an error, as in Lua.
                    this.others.push((operator.end, 0, " ".into()));
                }
                let Some(operand) = this.expression(right)? else { break };
                this.replace_operator(name, operator, &[whole, operand]);
                whole.1 = operand.1;
            }
            Ok(Some(whole))
        })
    }

    /// Replaces an operator with one or two operands by a call, if it is in scope.
    fn replace_operator(&mut self, name: Option<&'static str>, operator: Token, operands: &[Extent]) {
        let in_scope = |name: &&str| self.scope == Scope::Numbers || !ARITHMETIC.contains(name);
        let Some(name) = name.filter(in_scope) else { return };
        if name != "idiv" {
            self.bitwise_operands.extend(operands);
        }
        let (first, last) = (operands[0], operands[operands.len() - 1]);
        let separator = if operands.len() == 2 { "," } else { "" };
        self.others.push((operator.start, operator.end - operator.start, separator.into()));
        self.call(name, first.0.min(operator.start), last.1);
    }

    fn call(&mut self, name: &'static str, start: usize, end: usize) {
        self.starts.push((start, name));
        self.others.push((end, 0, CLOSE.into()));
    }

    /// Replaces literals whose value does not tell their type.
    fn quote_literals(&mut self) {
        for token in self.tokens.iter().filter(|token| token.kind == TokenKind::Number) {
            let literal = &self.source[token.start..token.end];
            if !is_plain(literal) {
                let call = format!("(__op_literal(\"{}\"))", String::from_utf8_lossy(literal));
                self.others.push((token.start, literal.len(), call.into()));
            }
        }
    }

    /// Replaces integer literals that LuaJIT reads as another number.
    fn change_wide_literals(&mut self) {
        let has_operators = !self.starts.is_empty();
        for token in self.tokens.iter().filter(|token| token.kind == TokenKind::Number) {
            let Some(value) = integer(&self.source[token.start..token.end]) else { continue };
            let is_operand = || self.bitwise_operands.contains(&(token.start, token.end));
            let text = if (value as f64) as i128 == i128::from(value) {
                if value >= 0 {
                    continue;
                }
                format!("({value})")
            } else if !has_operators {
                continue;
            } else if is_operand() {
                format!("\"{value:#x}\"")
            } else {
                // Raises the operators' error for a result that no number holds.
                format!("(__op_bor(\"{value:#x}\",0))")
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
                return Ok(Some((first.start, self.suffixes(end)?)));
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
                Ok(Some((first.start, self.suffixes(first.end)?)))
            }
        }
    }

    /// Reads fields, indices and arguments after a name or parentheses.
    fn suffixes(&mut self, mut end: usize) -> Result<usize, Unreadable> {
        loop {
            let token = self.token();
            end = match token.kind {
                TokenKind::Punctuation(b'.' | b':') => {
                    self.advance();
                    let name = self.token().end;
                    self.advance();
                    name
                }
                TokenKind::Punctuation(b'[') => self.index()?,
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
            self.starts.iter().rev().map(|&(at, name)| (at, 0, format!("(__op_{name}(").into())).collect();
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
