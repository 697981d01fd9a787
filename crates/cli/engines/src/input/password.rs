//! Reads passwords from a terminal without echo, or from standard input.

use std::fs::{File, OpenOptions};
use std::io::{self, BufRead as _, IsTerminal as _, Read, Write as _};

use rustix::termios::{LocalModes, OptionalActions, SpecialCodeIndex, Termios, tcgetattr, tcsetattr};
use splay_common::failure::Failure;

/// Byte of Ctrl-C while the terminal does not turn keys into signals.
const CTRL_C: u8 = 3;

/// Asks for a password at the terminal. Without a terminal, or with `from_stdin`, reads the first line of
/// standard input.
pub fn read_password(prompt: &str, from_stdin: bool) -> Result<String, Failure> {
    if !from_stdin && io::stdin().is_terminal() {
        return ask_at_terminal(prompt).map_err(|error| match error.kind() {
            io::ErrorKind::ConnectionAborted => Failure::Interrupted,
            _ => Failure::Password(error),
        });
    }
    let mut line = String::new();
    io::stdin().lock().read_line(&mut line).map_err(Failure::Password)?;
    match line.trim_end_matches(['\n', '\r']) {
        "" => Err(Failure::Usage("no password on standard input".to_owned())),
        password => Ok(password.to_owned()),
    }
}

fn ask_at_terminal(prompt: &str) -> io::Result<String> {
    // Echo is off before the prompt appears, so that a fast answer is hidden too.
    let mut terminal = HiddenInput::new(OpenOptions::new().read(true).write(true).open("/dev/tty")?)?;
    terminal.device.write_all(prompt.as_bytes())?;
    let mut keys = TerminalKeys(terminal.device.try_clone()?);
    let config = rpassword::ConfigBuilder::new().input_reader(&mut keys).output_discard().build();
    let answer = rpassword::read_password_with_config(config);
    terminal.device.write_all(b"\n")?;
    answer
}

/// Switches echo and signal keys of a terminal off until it is dropped.
struct HiddenInput {
    device: File,
    before: Termios,
}

impl HiddenInput {
    fn new(device: File) -> io::Result<HiddenInput> {
        let before = tcgetattr(&device)?;
        let mut modes = before.clone();
        modes.local_modes -= LocalModes::ECHO | LocalModes::ECHONL | LocalModes::ICANON | LocalModes::ISIG;
        modes.special_codes[SpecialCodeIndex::VMIN] = 1;
        modes.special_codes[SpecialCodeIndex::VTIME] = 0;
        tcsetattr(&device, OptionalActions::Now, &modes)?;
        Ok(HiddenInput { device, before })
    }
}

impl Drop for HiddenInput {
    fn drop(&mut self) {
        let _ = tcsetattr(&self.device, OptionalActions::Now, &self.before);
    }
}

/// The keys of a terminal. Ctrl-C is an error: `rpassword` would raise a signal for it, which ends the
/// process with echo still off.
struct TerminalKeys(File);

impl Read for TerminalKeys {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.0.read(buffer)?;
        if buffer[..count].contains(&CTRL_C) {
            return Err(io::ErrorKind::ConnectionAborted.into());
        }
        Ok(count)
    }
}
