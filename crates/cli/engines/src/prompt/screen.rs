//! Output of a prompt: standard streams, or the terminal above the line that is being edited.

use std::io::{self, Write};

use anstyle::{AnsiColor, Style};
use rustyline::ExternalPrinter;
use splay_common::failure::print_status;
use splay_runtime::host::OutputStream;

pub trait Screen: Send {
    /// Output of a program, or values; without the final newline.
    fn line(&mut self, stream: OutputStream, text: &str) -> io::Result<()>;
    /// An error of an evaluation.
    fn error(&mut self, text: &str) -> io::Result<()>;
    /// A message about the session.
    fn note(&mut self, text: &str) -> io::Result<()>;
}

pub struct StandardStreams;

impl Screen for StandardStreams {
    fn line(&mut self, stream: OutputStream, text: &str) -> io::Result<()> {
        match stream {
            OutputStream::Out => writeln!(io::stdout(), "{text}"),
            OutputStream::Err => {
                // A closed standard error is no reason to stop.
                let _ = writeln!(io::stderr(), "{text}");
                Ok(())
            }
        }
    }

    fn error(&mut self, text: &str) -> io::Result<()> {
        self.line(OutputStream::Err, text)
    }

    fn note(&mut self, text: &str) -> io::Result<()> {
        print_status(text);
        Ok(())
    }
}

/// Prints lines above the one that is being edited.
pub struct EditorOutput<P> {
    printer: P,
    colour: bool,
}

impl<P: ExternalPrinter> EditorOutput<P> {
    pub fn new(printer: P) -> EditorOutput<P> {
        let set = |name| std::env::var_os(name).filter(|value| !value.is_empty());
        EditorOutput { printer, colour: set("NO_COLOR").is_none() }
    }

    fn print(&mut self, style: Style, text: &str) -> io::Result<()> {
        let text = if self.colour { format!("{style}{text}{style:#}\n") } else { format!("{text}\n") };
        self.printer.print(text).map_err(io::Error::other)
    }
}

impl<P: ExternalPrinter + Send> Screen for EditorOutput<P> {
    fn line(&mut self, _stream: OutputStream, text: &str) -> io::Result<()> {
        self.printer.print(format!("{text}\n")).map_err(io::Error::other)
    }

    fn error(&mut self, text: &str) -> io::Result<()> {
        self.print(AnsiColor::Red.on_default(), text)
    }

    fn note(&mut self, text: &str) -> io::Result<()> {
        self.print(AnsiColor::Yellow.on_default(), &format!("splay: {text}"))
    }
}
