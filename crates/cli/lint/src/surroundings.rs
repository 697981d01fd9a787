//! Answers questions about all files of a program together, such as whether any of them assigns a global.

use std::collections::BTreeMap;

use fixedbitset::FixedBitSet;
use petgraph::algo::kosaraju_scc;
use petgraph::graph::DiGraph;

use crate::calls::RPC_MODULES;
use crate::scheduling::runs_threads;
use crate::{Facts, is_library};

/// Numbers of files.
type Files = FixedBitSet;

/// Which files have which facts. A program is a set of these files, so programs that overlap copy no facts.
#[derive(Debug, Default)]
pub struct FactIndex<'a> {
    /// An edge leads from a file to one that it requires.
    graph: DiGraph<(), ()>,
    /// By file: itself and all that it requires, also through others.
    reached: Vec<Files>,
    assigned: BTreeMap<&'a str, Files>,
    declared: BTreeMap<&'a str, Files>,
    own_members: BTreeMap<&'a (String, String), Files>,
    libraries: BTreeMap<&'a str, Files>,
    handled_kinds: BTreeMap<&'a str, Files>,
    dynamic: Files,
    running_threads: Files,
    serving_calls: Files,
}

impl<'a> FactIndex<'a> {
    /// Takes the facts of each file, and the numbers of the files that each requires.
    pub fn of(files: impl Iterator<Item = Option<&'a Facts>>, requires: &[Vec<usize>]) -> FactIndex<'a> {
        let mut index = FactIndex::default();
        for (file, facts) in files.enumerate() {
            index.graph.add_node(());
            match facts {
                Some(facts) => index.add(file, facts),
                None => index.dynamic.grow_and_insert(file),
            }
        }
        for (file, others) in (0..).zip(requires) {
            index.graph.extend_with_edges(others.iter().map(|&other| (file, other as u32)));
        }
        index.reached = vec![Files::new(); requires.len()];
        // Files that require each other form a group. A group comes after all that it requires.
        for group in kosaraju_scc(&index.graph) {
            let mut reached: Files = group.iter().map(|file| file.index()).collect();
            for &other in group.iter().flat_map(|file| &requires[file.index()]) {
                reached |= &index.reached[other];
            }
            for file in group {
                index.reached[file.index()].clone_from(&reached);
            }
        }
        index
    }

    fn add(&mut self, file: usize, facts: &'a Facts) {
        for assigned in &facts.assigned {
            self.assigned.entry(&assigned.name).or_default().grow_and_insert(file);
            if !assigned.in_function || assigned.function {
                self.declared.entry(&assigned.name).or_default().grow_and_insert(file);
            }
        }
        for member in &facts.own_members {
            self.own_members.entry(member).or_default().grow_and_insert(file);
        }
        for (name, _) in facts.requires.iter().filter(|(name, _)| is_library(name)) {
            self.libraries.entry(name).or_default().grow_and_insert(file);
        }
        for kind in &facts.kinds.handled {
            self.handled_kinds.entry(kind).or_default().grow_and_insert(file);
        }
        self.dynamic.extend(facts.dynamic.then_some(file));
        if RPC_MODULES.iter().any(|module| facts.first_use(module, "server").is_some()) {
            self.serving_calls.grow_and_insert(file);
        }
        self.running_threads.extend(runs_threads(facts).then_some(file));
    }

    /// The program of a file: itself, the files that require it directly or indirectly, and all that these require.
    pub fn program(&self, file: usize) -> Surroundings<'_> {
        let mut files = self.reached[file].clone();
        for reached in self.reached.iter().filter(|reached| reached.contains(file)) {
            files |= reached;
        }
        Surroundings { index: self, files }
    }
}

/// The files of one program.
#[derive(Debug)]
pub struct Surroundings<'a> {
    index: &'a FactIndex<'a>,
    files: Files,
}

impl<'a> Surroundings<'a> {
    fn has_any(&self, files: &Files) -> bool {
        !files.is_disjoint(&self.files)
    }

    fn names(&self, all: &'a BTreeMap<&'a str, Files>) -> impl Iterator<Item = &str> {
        all.iter().filter(|(_, files)| self.has_any(files)).map(|(name, _)| *name)
    }

    /// Required modules that are libraries of the runtime.
    pub fn libraries(&self) -> impl Iterator<Item = &str> {
        self.names(&self.index.libraries)
    }

    /// Kinds of messages for which a file sets a handler.
    pub(super) fn handled_kinds(&self) -> impl Iterator<Item = &str> {
        self.names(&self.index.handled_kinds)
    }

    /// Globals that a file assigns.
    pub(super) fn globals(&self) -> impl Iterator<Item = &str> {
        self.names(&self.index.assigned)
    }

    pub(super) fn assigns(&self, global: &str) -> bool {
        self.index.assigned.get(global).is_some_and(|files| self.has_any(files))
    }

    /// True if a file assigns the global on purpose: at its top level, or as a function.
    pub(super) fn declares(&self, global: &str) -> bool {
        self.index.declared.get(global).is_some_and(|files| self.has_any(files))
    }

    /// True if a file assigns or tests this member of a module.
    pub(super) fn owns_member(&self, member: &(String, String)) -> bool {
        self.index.own_members.get(member).is_some_and(|files| self.has_any(files))
    }

    pub(super) fn file_count(&self) -> usize {
        self.files.count_ones(..)
    }

    pub(super) fn serves_calls(&self) -> bool {
        self.has_any(&self.index.serving_calls)
    }

    /// The files that can define names in ways that the linter can't follow.
    pub fn dynamic_files(&self) -> impl Iterator<Item = usize> {
        self.index.dynamic.intersection(&self.files)
    }

    pub(super) fn is_dynamic(&self) -> bool {
        self.has_any(&self.index.dynamic)
    }

    /// True if a file starts the scheduler of threads.
    pub(super) fn runs_threads(&self) -> bool {
        self.has_any(&self.index.running_threads)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_program_has_the_users_of_a_file_and_all_that_they_require() {
        // 1 and 2 require each other. 5 stands alone.
        let requires = [vec![1, 4], vec![2], vec![1, 3], vec![], vec![], vec![], vec![3]];
        let index = FactIndex::of(requires.iter().map(|_| None), &requires);
        let program = |file| index.program(file).files.ones().collect::<Vec<usize>>();
        assert_eq!(program(1), [0, 1, 2, 3, 4]);
        assert_eq!(program(2), [0, 1, 2, 3, 4]);
        assert_eq!(program(3), [0, 1, 2, 3, 4, 6]);
        assert_eq!(program(5), [5]);
        assert_eq!(program(6), [3, 6]);
    }
}
