//! The disks of the instances of a simulation.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use splay_drivers::disk::{OwnFolder, ResultFile, SimulatedDisk, result_files};
use splay_model::seed::{Purpose, Seed};

/// A disk exists from its first use on.
pub(crate) struct InstanceDisks {
    seed: Seed,
    /// See [`super::SimulationConfig::own_folders`].
    own_folders: Option<PathBuf>,
    /// Disks by position of the instance, and the number of their power failures.
    disks: BTreeMap<u32, (Rc<SimulatedDisk>, u64)>,
}

impl InstanceDisks {
    pub(crate) fn new(seed: Seed, own_folders: Option<PathBuf>) -> InstanceDisks {
        InstanceDisks { seed, own_folders, disks: BTreeMap::new() }
    }

    /// Returns the disk of an instance.
    pub(crate) fn of(&mut self, position: u32) -> Rc<SimulatedDisk> {
        let folder =
            || self.own_folders.as_ref().map(|folder| OwnFolder::new(folder.join(position.to_string())));
        let make = || (Rc::new(SimulatedDisk::new(position, folder())), 0);
        self.disks.entry(position).or_insert_with(make).0.clone()
    }

    /// The same, if it has been used.
    pub(crate) fn get(&self, position: u32) -> Option<Rc<SimulatedDisk>> {
        self.disks.get(&position).map(|(disk, _)| disk.clone())
    }

    /// Whether all written files are in a folder.
    pub(crate) fn stay_within(&self, folder: &Path) -> bool {
        self.disks.values().all(|(disk, _)| disk.stays_within(folder))
    }

    pub(crate) fn results(&self) -> Vec<ResultFile> {
        result_files(self.disks.values().map(|(disk, _)| &**disk))
    }

    /// Whether an instance's own folder contains a file that it has both read and written.
    pub(crate) fn has_state_in_files(&self) -> bool {
        for folder in self.disks.values().filter_map(|(disk, _)| disk.own_folder.as_ref()) {
            for (path, file_use) in folder.uses() {
                if file_use.writes && !file_use.is_output() && folder.path_within(&path).is_file() {
                    return true;
                }
            }
        }
        false
    }

    /// Loses a part of what the killed instance has not synced. See [`SimulatedDisk::fail_power`].
    pub(crate) fn fail_power(&mut self, position: u32) -> bool {
        let Some((disk, failures)) = self.disks.get_mut(&position) else { return false };
        let mut random = self.seed.stream(Purpose::PowerFailure { position, earlier_failures: *failures });
        *failures += 1;
        // The files are in a folder of the run. If they cannot be changed, the program finds more data than
        // after a real failure, which is no error of the program.
        matches!(disk.fail_power(&mut random), Ok(true))
    }
}
