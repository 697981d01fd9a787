//! The operators that LuaJIT accepts beyond those of Lua 5.1.

use super::lexer::{Lexer, TokenKind};

/// The reason for a warning about a bit operator.
pub const BIT_OPERATOR: &str =
    "bit operators compute with signed 32-bit integers, unlike those of Lua 5.3: `1 << 40` is 256";

/// Each operator, one of Lua 5.1 with the same length and place in the syntax, and whether it works on bits. Longer ones come
/// first.
const OPERATORS: [(&str, &str, bool); 21] = [
    ("~>>=", "=   ", true),
    ("~>>", "+  ", true),
    ("<<=", "=  ", true),
    (">>=", "=  ", true),
    ("..=", "=  ", false),
    ("<<", "+ ", true),
    (">>", "+ ", true),
    ("&=", "= ", true),
    ("|=", "= ", true),
    ("&&", "==", false),
    ("||", "==", false),
    ("!=", "~=", false),
    ("+=", "= ", false),
    ("-=", "= ", false),
    ("*=", "= ", false),
    ("/=", "= ", false),
    ("%=", "= ", false),
    ("&", "+", true),
    ("|", "+", true),
    ("~", "-", true),
    ("!", "#", false),
];

/// An operator in a source.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Operator {
    pub offset: usize,
    /// Lets a parser of Lua 5.1 read the source. It has another meaning.
    pub substitute: &'static str,
    pub is_of_bits: bool,
}

impl Operator {
    pub fn line(&self, source: &[u8]) -> usize {
        1 + memchr::memchr_iter(b'\n', &source[..self.offset]).count()
    }
}

pub fn find(source: &[u8]) -> Vec<Operator> {
    let (mut lexer, mut found) = (Lexer::new(source), Vec::new());
    loop {
        let token = lexer.next_token();
        let rest = &source[token.start..];
        match token.kind {
            TokenKind::End | TokenKind::Broken => return found,
            TokenKind::Operator | TokenKind::Punctuation(_) if !rest.starts_with(b"~=") => {
                if let Some(&(text, substitute, is_of_bits)) =
                    OPERATORS.iter().find(|known| rest.starts_with(known.0.as_bytes()))
                {
                    found.push(Operator { offset: token.start, substitute, is_of_bits });
                    lexer = Lexer::starting_at(source, token.start + text.len());
                }
            }
            _ => {}
        }
    }
}
