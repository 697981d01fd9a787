//! Begins the results of a run: its folder, with everything that repeats the run, and the sink that writes into it.

use jiff::Timestamp;
use splay_common::failure::Failure;
use splay_model::loopback_nodes_with_ports;
use splay_model::topology::{Sites, Topology};
use splay_report::{Engine, RunDescription};
use splay_reporters::RunSink;
use splay_reporters::results::Results;
use splay_reporters::terminal::{OutputStyle, Verbosity};
use splay_reporters::views::ViewFile;
use splay_simulator::simulation::nodes;

use crate::input::churn::ExpandedChurn;
use crate::input::run_args::{OutputArgs, ResultsArgs};
use crate::report::assumptions::RestartWarning;
use crate::report::layer_members::OverlapCheck;
use crate::report::layer_settings::UnreadSettings;
use crate::report::loaded_program::ProgramRecorder;
use crate::report::places::{named_sites, places_table};
use crate::spec::{self, RunSpec};

/// The results folder of a run that begins.
pub struct RunFolder {
    /// Identifies the run among those of the same second.
    pub id: String,
    pub results: Results,
    started: Timestamp,
    /// The site of each instance, twins included.
    pub sites: Sites,
}

impl RunFolder {
    /// Creates the folder, and stores options and churn.
    pub fn create(
        args: &ResultsArgs,
        spec: &RunSpec<impl spec::Engine>,
        churn: Option<&ExpandedChurn>,
    ) -> Result<RunFolder, Failure> {
        let started = Timestamp::now();
        let id = format!("{:04x}", rand::random::<u16>());
        let results = Results::create(&args.runs, &spec.name, started, &id)?;
        results.write_json("options.json", spec)?;
        if let Some(churn) = churn {
            results.write("churn.trace", churn.trace.to_string().as_bytes())?;
        }
        Ok(RunFolder { id, results, started, sites: Sites::default() })
    }

    /// Records the site of each instance. Call it before [`RunFolder::sink`], whose tables include the sites.
    pub fn record_sites(
        &mut self,
        topology: &Topology,
        sites: &[u32],
        spec: &RunSpec<impl spec::Engine>,
    ) -> Result<(), Failure> {
        self.sites = named_sites(topology, sites, spec);
        Ok(self.results.write("places.csv", places_table(topology, sites, spec).as_bytes())?)
    }

    /// Starts the terminal's output and the files of the run.
    pub fn sink(
        &self,
        args: &ResultsArgs,
        output: &OutputArgs,
        spec: &RunSpec<impl spec::Engine>,
    ) -> Result<RunSink, Failure> {
        let style = OutputStyle {
            verbosity: Verbosity::from_flags(output.quiet, output.verbose),
            only: output.only.clone(),
            progress: !args.no_progress,
        };
        let sites = (1..).map_while(|instance| self.sites.of(instance)).map(str::to_owned).collect();
        let run = RunDescription { sites, ..spec.description() };
        let mut sink = RunSink::open(&run, style, self.started, &self.results)?;
        sink.add_first(ProgramRecorder::new(&spec.common.app, &self.results)?);
        sink.add_watcher(RestartWarning::new(run.groups.clone().with_sites(self.sites.clone())));
        sink.add_watcher(OverlapCheck::new(run.groups.clone(), run.instances));
        sink.add_watcher(UnreadSettings::new(args.is_of_experiment));
        let nodes = match run.engine {
            Engine::Simulator if spec.stores_views() => nodes(run.instances, run.first_port),
            Engine::Local if spec.stores_views() => {
                loopback_nodes_with_ports(run.instances, run.first_port, spec.common.ports_per_instance())?
            }
            // The controller puts the views of a job together.
            _ => return Ok(sink),
        };
        sink.add(ViewFile::new(run.name, nodes, self.results.clone()));
        Ok(sink)
    }
}
