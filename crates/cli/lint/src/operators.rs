//! Rewrites LuaJIT's extensions to Lua's syntax so that the parser can read them.

use splay_compat::lexer::{Lexer, Token, TokenKind};
use splay_compat::operators::find;

/// Logical operators need their real meaning, even though that moves the rest of their line to the right.
const LOGICAL: [(&str, &str); 3] = [("&&", " and "), ("||", " or "), ("!", " not ")];

/// Keywords that are followed by an operand or a name, never by a statement.
const BEFORE_OPERAND: [&str; 13] = [
    "and", "or", "not", "return", "goto", "local", "in", "if", "elseif", "while", "until", "for", "function",
];

/// Returns a source that the parser can read, with everything on the same lines.
pub fn replace(source: &str) -> String {
    let source = &source.strip_prefix("#!").map_or_else(|| source.to_owned(), |rest| format!("--{rest}"));
    let mut plain = replace_keywords(source);
    for operator in find(source.as_bytes()).into_iter().rev() {
        let range = operator.offset..operator.offset + operator.substitute.len();
        let logical = LOGICAL.iter().find(|(text, _)| *text == &source[range.clone()]);
        plain.replace_range(range, logical.map_or(operator.substitute, |(_, word)| word));
    }
    plain
}

/// Replaces `continue` and `const` with words of the same length. They are only keywords at the start of a statement.
fn replace_keywords(source: &str) -> String {
    let mut plain = source.to_owned();
    let mut lexer = Lexer::new(source.as_bytes());
    let text = |token: Token| source.get(token.start..token.end).unwrap_or("");
    let (mut starts_statement, mut token) = (true, lexer.next_token());
    while !matches!(token.kind, TokenKind::End | TokenKind::Broken) {
        let next = lexer.next_token();
        let substitute = match text(token) {
            "continue" if ["end", "else", "elseif", "until", ";"].contains(&text(next)) => Some("goto _  "),
            "const" if next.kind == TokenKind::Word => Some("local"),
            _ => None,
        };
        if let Some(substitute) = substitute.filter(|_| starts_statement) {
            plain.replace_range(token.start..token.end, substitute);
        }
        starts_statement = match token.kind {
            TokenKind::Word => !BEFORE_OPERAND.contains(&text(token)),
            TokenKind::Punctuation(mark) => b")]};".contains(&mark),
            kind => kind != TokenKind::Operator,
        };
        token = next;
    }
    plain
}
