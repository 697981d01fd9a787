//! Checks that the keys of an experiment's file fit together, once all of them have been read.

use splay_common::failure::Failure;

use crate::file::Experiment;
use crate::file::factor::{Factor, Role};
use crate::file::origin::Origin;
use crate::file::plot::{PlotKind, PlotStyle, Reference};
use crate::file::source::Lines;

impl Experiment {
    /// Each key has one meaning, and every run a program.
    pub(super) fn check_factors(&self, lines: &Lines<'_>) -> Result<(), Failure> {
        for (at, factor) in self.factors.iter().enumerate() {
            if let Some(earlier) = self.factors[..at].iter().find(|earlier| earlier.name == factor.name) {
                let [here, there] = [factor, earlier].map(|one| one.role.described());
                let message = format!(
                    "`{}` is ambiguous: it is {here} here, but on line {} it is {there}",
                    factor.name, earlier.line
                );
                return Err(lines.error(factor.line, message));
            }
            for set in factor.levels.iter().flat_map(|level| &level.sets) {
                let elsewhere = |other: &&Factor| match other.role {
                    Role::Together if other.name != factor.name => {
                        other.levels.iter().flat_map(|level| &level.sets).any(|other| other.is_key(set))
                    }
                    Role::Together => false,
                    _ => other.name == set.name && (other.levels.len() > 1 || !other.is_key(set)),
                };
                if let Some(other) = self.factors.iter().find(elsewhere) {
                    let message = format!(
                        "`{}` changes with `{}`, and line {} gives it levels too",
                        set.name, factor.name, other.line
                    );
                    return Err(lines.error(set.line, message));
                }
            }
        }
        let gives_app = |factor: &Factor| {
            factor.role == Role::App
                || factor.levels.iter().all(|level| level.sets.iter().any(|set| set.role == Role::App))
        };
        if !self.factors.iter().any(gives_app) {
            return Err(lines.error(
                1,
                "`app` is missing: the program's file, or the name of an application, above the first table",
            ));
        }
        Ok(())
    }

    pub(super) fn check_repetitions(&self, name: &str) -> Result<(), String> {
        if name.parse::<f64>().is_ok() {
            return Err("it names a factor, such as \"churn\"; `seeds` sets the number of runs".to_owned());
        }
        self.design.require(name)?;
        let sets =
            |factor: &&Factor| factor.levels.iter().flat_map(|level| &level.sets).any(|set| set.name == name);
        match self.factors.iter().find(sets) {
            Some(factor) => Err(format!("`{name}` changes with `{}`, so name that instead", factor.name)),
            None => Ok(()),
        }
    }

    /// Gives the references their origins. If a file describes one, it has to describe all.
    pub(super) fn describe_references(
        &mut self,
        lines: &Lines<'_>,
        origins: &[(&str, Origin)],
    ) -> Result<(), Failure> {
        for plot in &mut self.plots {
            if origins.is_empty() {
                break;
            }
            for Reference { name, origin, .. } in &mut plot.references {
                let described = origins.iter().find(|(own, _)| own == name);
                let known = origins.iter().map(|(own, _)| *own).collect::<Vec<_>>().join(", ");
                let message = format!(
                    "the reference `{name}` has no [reference.\"{name}\"]; write `reference = {{ NAME = ... }}` with one of: {known}"
                );
                *origin = Some(described.ok_or_else(|| lines.error(plot.line, message))?.1.clone());
            }
            if plot.tolerance.is_some() && plot.references.iter().all(Reference::is_unverified) {
                return Err(lines.error(plot.line, "`tolerance`: an unverified reference gets no verdict"));
            }
        }
        if self.variant.control && self.plots.iter().all(|plot| plot.tolerance.is_none()) {
            return Err(lines.error(1, "[control] needs a plot with a `tolerance`, which it has to miss"));
        }
        Ok(())
    }

    /// Factors and levels that plots name have to exist.
    pub(super) fn check_plots(&mut self, lines: &Lines<'_>) -> Result<(), Failure> {
        for plot in &mut self.plots {
            plot.resolve_time(self.design.levels("time").is_some())
                .map_err(|why| lines.error(plot.line, why))?;
            if let PlotKind::Metric { x, .. } = &plot.kind
                && !self.design.is_site(x)
            {
                let advice = |why| lines.error(plot.line, format!("{why} (a metric as `x` needs `along`)"));
                self.design.require(x).map_err(advice)?;
            }
            if let Some(audience) = &plot.audience {
                audience.check(&self.design, &plot.measured()).map_err(|why| lines.error(plot.line, why))?;
            }
            let names_site = plot
                .factors()
                .into_iter()
                .chain(plot.only.keys().map(String::as_str))
                .any(|name| self.design.is_site(name));
            if names_site && plot.audience.as_ref().is_some_and(|audience| !audience.includes_publisher) {
                let message = "over = \"receivers\" can't tell which site a publisher is in: use over = \"nodes\", and let each publisher record 0";
                return Err(lines.error(plot.line, message));
            }
            let mut only = plot.only.clone();
            let checked = self.design.check_view(&plot.factors(), &mut only, "`by`, `panels` or `only`");
            checked.map_err(|why| lines.error(plot.line, why))?;
            plot.only = only;
            if let (PlotKind::Versus { along, .. }, None) = (&plot.kind, plot.style)
                && self.design.levels(along).is_none_or(|levels| levels.unit().is_none())
            {
                // Names have no order, so a line between their points would mean nothing.
                plot.style = Some(PlotStyle::Points);
            }
        }
        Ok(())
    }
}
