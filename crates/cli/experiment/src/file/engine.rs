//! The engines that can execute the runs of an experiment, and their modes.

use std::fmt;

use splay_engines::input::jit::Jit;
use splay_engines::input::options::choice_name;
use splay_engines::sim::spec::LuaStates;

/// The command that executes the runs.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Engine {
    #[default]
    Sim,
    Run,
    Testbed,
}

impl Engine {
    pub const ALL: [Engine; 3] = [Engine::Sim, Engine::Run, Engine::Testbed];

    /// Name in the experiment's file.
    pub fn name(self) -> &'static str {
        match self {
            Engine::Sim => "sim",
            Engine::Run => "run",
            Engine::Testbed => "testbed",
        }
    }

    pub fn named(name: &str) -> Option<Engine> {
        Engine::ALL.into_iter().find(|engine| engine.name() == name)
    }

    /// Name of the command.
    pub fn command(self) -> &'static str {
        match self {
            Engine::Sim => "sim",
            Engine::Run => "run",
            Engine::Testbed => "submit",
        }
    }
}

/// A setting that an engine would otherwise choose by the size of each run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    LuaStates(LuaStates),
    Jit(Jit),
}

impl Mode {
    /// Reads the mode of a stored simulation.
    pub fn of_simulation(stored: &str) -> Option<Mode> {
        let modes = [LuaStates::Shared, LuaStates::Separate].map(Mode::LuaStates);
        modes.into_iter().find(|mode| mode.to_string() == stored)
    }
}

/// Records and archives store a mode as its flag.
impl fmt::Display for Mode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Mode::LuaStates(states) => write!(f, "--lua-states={}", choice_name(states)),
            Mode::Jit(jit) => write!(f, "--jit={}", choice_name(jit)),
        }
    }
}
