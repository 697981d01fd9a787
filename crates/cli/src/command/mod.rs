//! The command line: an index of all commands. Each has a file here, or a module in another crate.

mod apps;
mod attach;
mod audit;
mod bench;
mod blacklist;
mod check;
mod check_history;
mod churn;
mod churn_plot;
mod churn_table;
mod completions;
mod delete;
mod doc;
mod groups;
mod jobs;
mod libs;
mod lint_first;
mod login;
mod logs;
mod lua;
mod man;
mod new;
mod nodes;
mod plot;
mod repl;
mod results;
mod run;
mod search;
mod services;
mod spellings;
mod submit;
mod table_options;
mod test;
mod tokens;
mod topology;
mod up;
mod usage;
mod usage_errors;
mod users;

use std::ffi::OsString;
use std::path::Path;
use std::process::ExitCode;
use std::sync::{LazyLock, Mutex, PoisonError};

use clap::builder::styling::{AnsiColor, Styles};
use clap::error::ErrorKind;
use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};
use splay_common::failure::Failure;
use splay_common::shipped;
use splay_common::snapshot::{self, Scope};
use splay_engines::run::task::RunTask;
use splay_engines::sim::task::SimTask;
use splay_engines::{replay, sim};
use splay_experiment::{CommandLine, ExperimentArgs, Task, TemporaryTestbed};
use splay_hunt::{explore, hunt};
use splay_machines::{Identity, NetworkArgs, Target, agent, detached};

use crate::testbed::ControllerArgs;
use crate::testbed::up::{Seats, Testbed, TestbedPlan};

const STYLES: Styles = Styles::styled()
    .header(AnsiColor::Yellow.on_default().bold())
    .usage(AnsiColor::Yellow.on_default().bold())
    .literal(AnsiColor::Green.on_default().bold())
    .placeholder(AnsiColor::Cyan.on_default());

const EXAMPLES: &str = "\
Examples:
  splay run chord -n 20     run a Chord ring over real sockets
  splay sim chord -n 100    simulate a larger one, deterministically
  splay hunt raft -n 5      look for bugs in a thousand simulations with injected faults
  splay new ring            start your own application, with a test
  splay test                run every *_test.lua under this folder
  splay doc events.wait     look up a library function
  splay up --exec splay submit chord -n 20 --wait
                            run the ring on a local testbed
  splay help run            show all of a command's options and exit statuses";

/// Write, run and deploy distributed applications in Lua.
#[derive(Debug, Parser)]
#[command(name = "splay", version = env!("SPLAY_VERSION"), styles = STYLES, after_help = EXAMPLES, help_template = groups::short_template())]
#[command(arg_required_else_help = true, subcommand_required = true)]
pub struct Cli {
    #[command(subcommand)]
    command: Command,
    #[arg(skip)]
    extent: lint_first::Extent,
}

#[derive(Debug, Subcommand)]
enum Command {
    Run(Box<run::RunCommand>),
    Sim(Box<sim::args::SimArgs>),
    Hunt(Box<hunt::args::HuntArgs>),
    Explore(Box<explore::args::ExploreArgs>),
    Experiment(Box<ExperimentArgs>),
    Replay(replay::ReplayArgs),
    Lua(lua::LuaArgs),
    Repl(repl::ReplArgs),
    Attach(attach::AttachArgs),
    Plot(plot::PlotArgs),
    New(new::NewArgs),
    Apps(apps::AppsArgs),
    Bench(bench::BenchArgs),
    Test(test::TestArgs),
    Topology(topology::TopologyArgs),
    Check(check::CheckArgs),
    Doc(doc::DocArgs),
    Churn(churn::ChurnArgs),
    Follow(detached::FollowArgs),
    Up(up::UpArgs),
    Login(login::LoginArgs),
    Logout(login::LogoutArgs),
    Submit(Box<submit::SubmitArgs>),
    Resubmit(submit::ResubmitArgs),
    Jobs(jobs::JobsArgs),
    Job(jobs::JobArgs),
    Logs(logs::LogsArgs),
    Kill(jobs::KillArgs),
    Delete(delete::DeleteArgs),
    Results(results::ResultsArgs),
    Nodes(nodes::NodesArgs),
    Node(nodes::NodeArgs),
    Usage(usage::UsageArgs),
    Users(users::UsersArgs),
    Tokens(tokens::TokensArgs),
    JoinTokens(tokens::JoinTokensArgs),
    Audit(audit::AuditArgs),
    Blacklist(blacklist::BlacklistArgs),
    Libs(libs::LibsArgs),
    Completions(completions::CompletionsArgs),
    Man(man::ManArgs),
    #[command(hide = true)]
    Agent(agent::AgentArgs),
    #[command(hide = true, subcommand)]
    Detached(detached::Role),
    #[command(flatten)]
    Service(services::ServiceArgs),
}

/// Parses the command line. For help and version, prints them and exits.
pub fn parse() -> Result<Cli, Failure> {
    let mut words: Vec<OsString> = std::env::args_os().collect();
    let mut definition = Cli::command();
    if words.get(1..).is_some_and(|words| words == ["help", "--all"]) {
        definition = definition.help_template(groups::full_template());
        words.pop();
    }
    spellings::normalize(&mut words, &definition)?;
    let parsed = definition.try_get_matches_from(&words).and_then(|matches| {
        Ok(Cli { extent: lint_first::Extent::of(&matches), ..Cli::from_arg_matches(&matches)? })
    });
    parsed.map_err(|error| match error.kind() {
        ErrorKind::DisplayHelp
        | ErrorKind::DisplayVersion
        | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => error.exit(),
        _ => {
            let words: Vec<String> = words.iter().map(|word| word.to_string_lossy().into_owned()).collect();
            Failure::Usage(usage_errors::one_line(&error, &Cli::command(), &words))
        }
    })
}

/// Checks the command lines of an experiment's runs.
struct Commands;

impl CommandLine for Commands {
    fn version(&self) -> &'static str {
        env!("SPLAY_VERSION")
    }

    fn testbed_identity(&self) -> Option<Identity> {
        ControllerArgs { controller: None, json: false }.testbed_identity()
    }

    fn options_of(&self, command: &str) -> Vec<String> {
        let definition = definition();
        let command = definition.find_subcommand(command).expect("one of the commands");
        // The experiment's own command line chooses the machines.
        let options = command.get_arguments().filter(|option| option.get_help_heading() != Some("Machines"));
        // The period of a page is no key, and these are likely names for a program's arguments.
        let names = options.filter_map(clap::Arg::get_long).filter(|name| !["from", "to"].contains(name));
        names.map(str::to_owned).collect()
    }

    fn parse(&self, words: &[String]) -> Result<Task, String> {
        // An experiment can have thousands of levels, and building the parser takes longer than using it.
        static PARSER: LazyLock<Mutex<clap::Command>> = LazyLock::new(|| Mutex::new(Cli::command()));
        let matches = PARSER.lock().unwrap_or_else(PoisonError::into_inner).try_get_matches_from_mut(words);
        let parsed = matches.and_then(|matches| Cli::from_arg_matches(&matches));
        match parsed.map_err(|error| usage_errors::one_line(&error, &Cli::command(), words))?.command {
            Command::Sim(args) => Ok(Task::Sim(Box::new(SimTask::of(&args)))),
            Command::Run(args) => Ok(Task::Local(Box::new(RunTask::of(&args.run)))),
            Command::Submit(args) => Ok(Task::Job(Box::new(args.task()))),
            _ => unreachable!("an experiment has no other engine"),
        }
    }

    fn lint(&self, program: &Path) {
        lint_first::warn_of_mistakes(program, &lint_first::Extent::of_experiment());
    }

    fn start_testbed(
        &self,
        target: &Target,
        network: &NetworkArgs,
        seats: u32,
        is_interrupted: &dyn Fn() -> bool,
    ) -> Result<Box<dyn TemporaryTestbed>, Failure> {
        let plan = TestbedPlan::temporary(target, network, Seats::ForSweep(seats))?;
        Ok(Box::new(Testbed::start(plan, is_interrupted, |_| {})?))
    }
}

impl Command {
    /// The program to lint before the command runs it.
    fn program(&self) -> Option<&Path> {
        match self {
            Command::Run(args) => Some(&args.run.common.app),
            Command::Sim(args) => Some(&args.world.common.app),
            Command::Hunt(args) => Some(&args.world.common.app),
            Command::Explore(args) => Some(&args.world.common.app),
            Command::Submit(args) => Some(args.app()),
            _ => None,
        }
    }

    /// Which of the user's files keep one version while the command runs.
    fn snapshot_scope(&self) -> Scope {
        match self {
            Command::Sim(_) | Command::Hunt(_) | Command::Explore(_) | Command::Experiment(_) => {
                Scope::Everything
            }
            // A replay gets its data files from the recording, and its prompt may load others more than once.
            Command::Run(_) | Command::Submit(_) | Command::Replay(_) => Scope::Program,
            _ => Scope::Nothing,
        }
    }
}

/// `is_child`: this process is one of another command's many runs.
pub fn execute(cli: Cli, is_child: bool) -> Result<ExitCode, Failure> {
    // A child has joined its parent's snapshot, or reads a mirror of it on another machine.
    if !is_child {
        snapshot::start_or_warn(cli.command.snapshot_scope());
    }
    if !is_child && let Some(program) = cli.command.program() {
        if let Some(text) = shipped::note_on_unused_copy(program) {
            splay_reporters::warnings::note(&text);
        }
        lint_first::warn_of_mistakes(program, &cli.extent);
    }
    // An experiment says what an edit means for its stored runs, and a replay has no results.
    let reports_changes = !is_child && !matches!(cli.command, Command::Experiment(_) | Command::Replay(_));
    let status = dispatch(cli.command)?;
    if reports_changes {
        snapshot::report_changes()?;
    }
    Ok(status)
}

fn dispatch(command: Command) -> Result<ExitCode, Failure> {
    match command {
        Command::Run(args) => run::execute(*args),
        Command::Sim(args) => sim::execute(*args),
        Command::Hunt(args) => hunt::execute(&args),
        Command::Explore(args) => explore::execute(&args),
        Command::Experiment(args) => splay_experiment::execute(*args, &Commands),
        Command::Replay(args) => replay::execute(args),
        Command::Lua(args) => lua::execute(args),
        Command::Repl(args) => repl::execute(args),
        Command::Attach(args) => attach::execute(args),
        Command::Plot(args) => plot::execute(args),
        Command::New(args) => new::execute(args),
        Command::Apps(args) => apps::execute(args),
        Command::Bench(args) => bench::execute(args),
        Command::Test(args) => test::execute(args),
        Command::Topology(args) => topology::execute(args),
        Command::Check(args) => check::execute(args),
        Command::Doc(args) => doc::execute(args),
        Command::Churn(args) => churn::execute(args),
        Command::Follow(args) => detached::follow(&args),
        Command::Up(args) => up::execute(args),
        Command::Login(args) => login::execute(args),
        Command::Logout(args) => login::log_out(args),
        Command::Submit(args) => submit::execute(*args),
        Command::Resubmit(args) => submit::resubmit(args),
        Command::Jobs(args) => jobs::list(args),
        Command::Job(args) => jobs::show(args),
        Command::Logs(args) => logs::execute(args),
        Command::Kill(args) => jobs::kill(args),
        Command::Delete(args) => delete::execute(args),
        Command::Results(args) => results::execute(args),
        Command::Nodes(args) => nodes::list(args),
        Command::Node(args) => nodes::show(args),
        Command::Usage(args) => usage::execute(args),
        Command::Users(args) => users::execute(args),
        Command::Tokens(args) => tokens::execute(args),
        Command::JoinTokens(args) => tokens::execute_join(args),
        Command::Audit(args) => audit::execute(args),
        Command::Blacklist(args) => blacklist::execute(args),
        Command::Libs(args) => libs::execute(args),
        Command::Completions(args) => completions::execute(args),
        Command::Man(args) => man::execute(args),
        Command::Agent(args) => agent::execute(&args),
        Command::Detached(role) => detached::execute(&role),
        Command::Service(args) => services::execute(&args),
    }
}

/// The whole command line, for manual pages and completions.
fn definition() -> clap::Command {
    let mut definition = Cli::command();
    definition.build();
    definition
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn definition_is_consistent() {
        Cli::command().debug_assert();
    }
}
