//! Finds the source text of one function of a program by its lines.

use super::lexer::{Lexer, Token, TokenKind};

/// A `function` whose `end` has not come yet.
struct OpenFunction {
    /// Lines of the word `function` and of the parameters: LuaJIT names one of the two.
    lines: (u32, u32),
    /// Position of the parameters' opening parenthesis.
    parameters: usize,
    is_method: bool,
}

/// Counts lines up to growing positions.
struct Lines<'a> {
    source: &'a [u8],
    counted: usize,
    line: u32,
}

impl Lines<'_> {
    fn at(&mut self, position: usize) -> u32 {
        let passed = &self.source[self.counted..position];
        self.line += memchr::memchr_iter(b'\n', passed).count() as u32;
        self.counted = position;
        self.line
    }
}

/// Reads from after the word `function` to its parameters.
fn open_function(lexer: &mut Lexer<'_>, lines: &mut Lines<'_>, first: u32) -> Option<OpenFunction> {
    let mut is_method = false;
    loop {
        let Token { kind, start, .. } = lexer.next_token();
        match kind {
            TokenKind::Punctuation(b'(') => {
                return Some(OpenFunction { lines: (first, lines.at(start)), parameters: start, is_method });
            }
            TokenKind::Punctuation(b':') => is_method = true,
            TokenKind::Word | TokenKind::Punctuation(b'.') => {}
            _ => return None,
        }
    }
}

/// Returns the function that begins and ends on the given lines, as an expression: `function(a) return a end`.
/// `None` if there is none, or several with different texts.
pub fn function_text(source: &[u8], first: u32, last: u32) -> Option<Vec<u8>> {
    let mut lexer = Lexer::new(source);
    let mut lines = Lines { source, counted: 0, line: 1 };
    let mut blocks = Vec::new();
    let mut found: Option<Vec<u8>> = None;
    loop {
        let Token { kind, start, end } = lexer.next_token();
        match kind {
            TokenKind::End => return found,
            TokenKind::Broken => return None,
            TokenKind::Word => {}
            _ => continue,
        }
        match &source[start..end] {
            b"function" => {
                let line = lines.at(start);
                blocks.push(Some(open_function(&mut lexer, &mut lines, line)?));
            }
            b"if" | b"do" | b"repeat" => blocks.push(None),
            b"end" | b"until" => {
                let Some(function) = blocks.pop()? else { continue };
                let begins = function.lines.0 <= first && first <= function.lines.1;
                if !begins || lines.at(start) != last {
                    continue;
                }
                let text = expression(&source[function.parameters + 1..end], function.is_method);
                if found.as_ref().is_some_and(|other| *other != text) {
                    return None;
                }
                found = Some(text);
            }
            _ => {}
        }
    }
}

/// Puts `function(` before the rest of a function, and `self` if it is a method.
fn expression(rest: &[u8], is_method: bool) -> Vec<u8> {
    let no_parameters = matches!(Lexer::new(rest).next_token().kind, TokenKind::Punctuation(b')'));
    let head: &[u8] = match (is_method, no_parameters) {
        (false, _) => b"function(",
        (true, true) => b"function(self",
        (true, false) => b"function(self, ",
    };
    [head, rest].concat()
}

#[cfg(test)]
mod tests {
    use super::function_text;

    const SOURCE: &str = "local function add(a, b) return a + b end\n\
        function T.x:go(n)\n  if n then repeat n = f(function() end) until n end -- end\n\
          for i = 1, 2 do while x do end end\n  return \"end\"\nend\n\
        function T:none() end\n\
        local f, g = function() return 1 end, function() return 2 end\n";

    fn text(first: u32, last: u32) -> Option<String> {
        function_text(SOURCE.as_bytes(), first, last).map(|text| String::from_utf8(text).unwrap())
    }

    #[test]
    fn functions_are_found_by_their_lines() {
        assert_eq!(text(1, 1).unwrap(), "function(a, b) return a + b end");
        let go = text(2, 6).unwrap();
        assert!(go.starts_with("function(self, n)\n  if n") && go.ends_with("return \"end\"\nend"), "{go}");
        assert_eq!(text(3, 3).unwrap(), "function() end");
        assert_eq!(text(7, 7).unwrap(), "function(self) end");
    }

    #[test]
    fn several_functions_on_one_line_have_no_text() {
        assert_eq!(text(8, 8), None);
        assert_eq!(text(2, 5), None);
    }
}
