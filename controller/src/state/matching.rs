//! Whether a splayd matches a job, whatever else runs on it, and the texts that say why not.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use splay_model::quantity::size_and_limit_text;
use splay_protocol::api::SplaydState;

use super::job::NativeBuild;
use super::placement::PlacementRequest;
use super::splayds::Splayd;
use super::wording::{counted, singular};

pub(super) const MIXED_ADDRESSES: &str =
    "have an address that would mix loopback with others in the job (see `splay nodes`)";

/// Why a splayd does not match. The text follows a number of splayds.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Mismatch {
    /// It cannot match later either.
    Lasting(String),
    /// It is offline, drained, busy or waiting for its upgrade, and may match when that is over.
    Passing(String),
}

impl Mismatch {
    pub fn why(&self) -> &str {
        let (Mismatch::Lasting(why) | Mismatch::Passing(why)) = self;
        why
    }
}

/// Splayds by how they match a job.
#[derive(Debug, Default)]
pub(super) struct Survey<'a> {
    pub known: Vec<&'a Splayd>,
    pub fitting: Vec<&'a Splayd>,
    /// Splayds that may match later.
    pub away: Vec<&'a Splayd>,
    /// Numbers of the others by reason.
    reasons: BTreeMap<String, u32>,
}

impl<'a> Survey<'a> {
    pub fn of(splayds: &'a BTreeMap<String, Splayd>, request: &PlacementRequest<'_>) -> Survey<'a> {
        let mut survey = Survey::default();
        for splayd in splayds.values().filter(|splayd| splayd.state != SplaydState::Revoked) {
            survey.known.push(splayd);
            let Some(mismatch) = mismatch(splayd, request) else {
                survey.fitting.push(splayd);
                continue;
            };
            *survey.reasons.entry(mismatch.why().to_owned()).or_default() += 1;
            if matches!(mismatch, Mismatch::Passing(_)) {
                survey.away.push(splayd);
            }
        }
        survey.keep_one_kind_of_address(request);
        survey
    }

    /// A job never mixes loopback addresses with others, because only one side would reach the other. It takes the kind that it
    /// has or must have, and otherwise loopback addresses only if they alone suffice.
    fn keep_one_kind_of_address(&mut self, request: &PlacementRequest<'_>) {
        let suffice = |on_loopback: bool| {
            let of_kind = self.fitting.iter().filter(|splayd| splayd.is_on_loopback() == on_loopback);
            let seats =
                of_kind.map(|splayd| u64::from(request.most(splayd, splayd.record.info.max_instances)));
            seats.sum::<u64>() >= u64::from(request.least)
        };
        let is_bound = |splayd: &&&Splayd| {
            request.held.contains_key(&splayd.record.id)
                || request.spec.submission.mandatory.iter().any(|word| splayd.has_name(word))
        };
        let on_loopback = match self.known.iter().find(is_bound) {
            Some(splayd) => splayd.is_on_loopback(),
            None if self.fitting.iter().chain(&self.away).all(|splayd| splayd.is_on_loopback()) => true,
            None => suffice(true) && !suffice(false),
        };
        let before = self.fitting.len();
        self.fitting.retain(|splayd| splayd.is_on_loopback() == on_loopback);
        self.away.retain(|splayd| splayd.is_on_loopback() == on_loopback);
        if self.fitting.len() < before {
            self.reasons.insert(MIXED_ADDRESSES.to_owned(), (before - self.fitting.len()) as u32);
        }
    }

    /// Describes why the matching splayds do not suffice. `ever`: their seats that the job may take.
    pub fn describe_shortage(&self, least: u64, ever: u64) -> String {
        if self.known.is_empty() {
            return "there are no splayds".to_owned();
        }
        let mut text = format!("{} of {} splayds match", self.fitting.len(), self.known.len());
        if ever == self.fitting.len() as u64 {
            text.push_str(&format!("; {} more needed", least - ever))
        } else {
            text.push_str(&format!(
                " with {}; {} needed",
                counted(ever, "seat"),
                counted(least - ever, "more seat")
            ))
        }
        let mut reasons: Vec<(&String, &u32)> = self.reasons.iter().collect();
        reasons.sort_by_key(|(_, count)| Reverse(**count));
        let reason = |(why, count): &(&String, &u32)| match count {
            1 => format!("1 {}", singular(why)),
            _ => format!("{count} {why}"),
        };
        let list: Vec<String> = reasons.iter().take(4).map(reason).collect();
        if !list.is_empty() {
            text.push_str(": ");
            text.push_str(&list.join(", "));
        }
        text
    }
}

/// Returns why a splayd does not match the job. Lasting reasons come first, because the job does not wait
/// for a machine that can never match.
pub(super) fn mismatch(splayd: &Splayd, request: &PlacementRequest<'_>) -> Option<Mismatch> {
    let filters = &request.spec.submission.filters;
    if let Some(why) = lasting_mismatch(splayd, request).or_else(|| splayd.failed_filter(filters)) {
        return Some(Mismatch::Lasting(why));
    }
    if splayd.state != SplaydState::Online {
        return Some(if splayd.record.since_us < request.gone_before {
            Mismatch::Lasting("have been offline for over a day".to_owned())
        } else {
            Mismatch::Passing("are offline".to_owned())
        });
    }
    if !splayd.has_own_release() {
        return Some(Mismatch::Passing("have yet to be upgraded to the controller's release".to_owned()));
    }
    if splayd.record.drained {
        return Some(Mismatch::Passing("take no new instances".to_owned()));
    }
    if splayd.has_full_disk() {
        return Some(Mismatch::Passing("have a full disk".to_owned()));
    }
    if request.excluded.contains(&splayd.record.id) {
        return Some(Mismatch::Lasting("have failed to deploy it".to_owned()));
    }
    splayd.failed_changing_filter(filters).map(Mismatch::Passing)
}

fn lasting_mismatch(splayd: &Splayd, request: &PlacementRequest<'_>) -> Option<String> {
    let submission = &request.spec.submission;
    if !submission.designated.is_empty() && !submission.designated.iter().any(|word| splayd.has_name(word)) {
        return Some("are not among those designated".to_owned());
    }
    if request.same.is_some_and(|same| !same.contains(&splayd.record.id)) {
        return Some("have not hosted the earlier job".to_owned());
    }
    if let Err(exceeds) = submission.limits.check(&splayd.record.info.maxima) {
        let (asked, allowed) = if exceeds.limit.ends_with("_bytes") {
            size_and_limit_text(exceeds.asked, exceeds.allowed)
        } else {
            (exceeds.asked.to_string(), exceeds.allowed.to_string())
        };
        return Some(format!("allow {} up to {allowed}, not {asked}", exceeds.limit));
    }
    let info = &splayd.record.info;
    if info.unconfined == 1 && !request.spec.native.is_empty() {
        return Some("lack Landlock or seccomp, and so can't confine native libraries".to_owned());
    }
    let names: BTreeSet<&str> = request.spec.native.iter().map(|build| build.name.as_str()).collect();
    for name in names {
        let own = |build: &&NativeBuild| {
            build.name == name && build.os == info.os && build.architecture == info.architecture
        };
        let mut builds = request.spec.native.iter().filter(own).peekable();
        if builds.peek().is_none() {
            let (os, architecture) = (&info.os, &info.architecture);
            return Some(format!("lack a build of the native library {name} for {os} {architecture}"));
        }
        if !builds.any(|build| info.native.contains(&build.sha256)) {
            return Some(format!("do not allow the native library {name} (native_libraries)"));
        }
    }
    None
}
