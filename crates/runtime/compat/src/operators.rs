//! The operators that LuaJIT accepts beyond those of Lua 5.1.

use super::lexer::{Lexer, TokenKind};

/// Each operator, and one of Lua 5.1 with the same length and place in the syntax. Longer ones come first.
const OPERATORS: [(&str, &str); 10] = [
    ("..=", "=  "),
    ("&&", "=="),
    ("||", "=="),
    ("!=", "~="),
    ("+=", "= "),
    ("-=", "= "),
    ("*=", "= "),
    ("/=", "= "),
    ("%=", "= "),
    ("!", "#"),
];

/// An operator in a source.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Operator {
    pub offset: usize,
    /// Lets a parser of Lua 5.1 read the source. It has another meaning.
    pub substitute: &'static str,
}

pub fn find(source: &[u8]) -> Vec<Operator> {
    let (mut lexer, mut found) = (Lexer::new(source), Vec::new());
    loop {
        let token = lexer.next_token();
        let rest = &source[token.start..];
        match token.kind {
            TokenKind::End | TokenKind::Broken => return found,
            TokenKind::Operator | TokenKind::Punctuation(_) if !rest.starts_with(b"~=") => {
                if let Some(&(text, substitute)) =
                    OPERATORS.iter().find(|known| rest.starts_with(known.0.as_bytes()))
                {
                    found.push(Operator { offset: token.start, substitute });
                    lexer = Lexer::starting_at(source, token.start + text.len());
                }
            }
            _ => {}
        }
    }
}
