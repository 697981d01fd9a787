//! The engines that can execute the runs of an experiment.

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
