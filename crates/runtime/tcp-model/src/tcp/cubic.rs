//! The congestion window in segments: slow start (RFC 5681), CUBIC (RFC 9438), and its decay while the program
//! does not use it (RFC 2861).

use super::{Nanos, SECOND};

/// RFC 6928.
pub(super) const INITIAL_WINDOW: u32 = 10;

/// The fraction of the window that remains after a loss.
const BETA: f64 = 717.0 / 1024.0;

/// Scale of the cubic function, in segments per cubed second.
const SCALE: f64 = 0.4;

/// Growth in a round trip that gives the mean rate of Reno, in segments.
const RENO_GROWTH: f64 = 3.0 * (1.0 - BETA) / (1.0 + BETA);

/// Growth for each acknowledged segment: the least before the first loss, and the greatest.
const GROWTH: (f64, f64) = (0.05, 0.5);

/// Congestion avoidance since the last reduction.
#[derive(Debug, Clone)]
struct Epoch {
    began: Nanos,
    /// The window at which the function is flat.
    plateau: f64,
    /// Seconds from the beginning to the plateau: K.
    plateau_seconds: f64,
    /// The window that Reno would have.
    reno: f64,
}

#[derive(Debug, Clone)]
pub(super) struct Cubic {
    window: f64,
    /// Slow start ends at this window.
    threshold: u32,
    /// The window before the last loss; `None`: there was none since the last timeout.
    peak: Option<f64>,
    /// The window that the last loss reduced, which fast convergence doesn't lower.
    prior: f64,
    epoch: Option<Epoch>,
}

impl Default for Cubic {
    fn default() -> Cubic {
        Cubic { window: INITIAL_WINDOW.into(), threshold: u32::MAX, peak: None, prior: 0.0, epoch: None }
    }
}

impl Cubic {
    #[inline]
    pub(super) fn window(&self) -> u32 {
        self.window as u32
    }

    pub(super) fn set_window(&mut self, segments: u32) {
        self.window = segments.into();
    }

    pub(super) fn threshold(&self) -> u32 {
        self.threshold
    }

    pub(super) fn is_in_slow_start(&self) -> bool {
        self.window() < self.threshold
    }

    pub(super) fn end_slow_start(&mut self) {
        self.threshold = self.window();
    }

    /// Grows the window for segments that have arrived.
    pub(super) fn grow(&mut self, now: Nanos, segments: u32, round_trip: Nanos) {
        let in_slow_start = segments.min(self.threshold.saturating_sub(self.window()));
        self.window += f64::from(in_slow_start);
        if segments > in_slow_start {
            self.avoid_congestion(now, f64::from(segments - in_slow_start), round_trip);
        }
    }

    fn avoid_congestion(&mut self, now: Nanos, segments: f64, round_trip: Nanos) {
        let window = self.window;
        let epoch = self.epoch.get_or_insert_with(|| {
            let plateau = self.peak.map_or(window, |peak| peak.max(window));
            Epoch { began: now, plateau, plateau_seconds: ((plateau - window) / SCALE).cbrt(), reno: window }
        });
        let seconds = (now - epoch.began + round_trip) as f64 / SECOND as f64;
        let target = epoch.plateau + SCALE * (seconds - epoch.plateau_seconds).powi(3);
        let least = if self.peak.is_none() { GROWTH.0 } else { 0.0 };
        let growth = ((target - window) / window).clamp(least, GROWTH.1);
        // The slower growth only makes up for the smaller reduction (RFC 9438, 4.3).
        let reno_growth = if epoch.reno < self.prior { RENO_GROWTH } else { 1.0 };
        epoch.reno += reno_growth * segments / window;
        self.window = (window + growth * segments).max(epoch.reno);
    }

    /// Lowers the threshold after a loss. The caller brings the window down.
    pub(super) fn lower_threshold(&mut self) {
        let window = self.window.floor();
        self.prior = window;
        // A window that stayed below the last peak leaves room to a new flow: fast convergence.
        let has_shrunk = self.peak.is_some_and(|peak| window < peak);
        self.peak = Some(if has_shrunk { (window * (1.0 + BETA) / 2.0).floor() } else { window });
        self.threshold = ((window * BETA) as u32).max(2);
        self.epoch = None;
    }

    /// Begins slow start with one segment, after a retransmission timeout.
    pub(super) fn restart(&mut self) {
        *self = Cubic { window: 1.0, threshold: self.threshold, prior: self.prior, ..Cubic::default() };
    }

    /// Takes note that nothing was sent for a time. The window halves for each `timeout` of it.
    pub(super) fn rest(&mut self, now: Nanos, idle: Nanos, timeout: Nanos) {
        if let Some(epoch) = &mut self.epoch {
            epoch.began = (epoch.began + idle).min(now);
        }
        if idle > timeout {
            let halvings = u32::try_from((idle - 1) / timeout).unwrap_or(u32::MAX);
            self.decay(self.window().checked_shr(halvings).unwrap_or(0));
        }
    }

    /// Lowers an unused window, at most to its initial size. Slow start brings it back quickly.
    pub(super) fn decay(&mut self, segments: u32) {
        let (before, after) = (self.window(), segments.max(INITIAL_WINDOW));
        if after < before {
            self.threshold = self.threshold.max(before / 2 + before / 4);
            self.set_window(after);
            if let Some(epoch) = &mut self.epoch {
                epoch.reno = self.window;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn on_a_short_path_it_grows_like_reno_once_it_has_regained_its_window() {
        const ROUND_TRIP: Nanos = 100_000;
        let mut cubic = Cubic::default();
        cubic.set_window(100);
        cubic.lower_threshold();
        cubic.set_window(cubic.threshold());
        let mut windows = Vec::new();
        for round in 0..100 {
            windows.push(cubic.window);
            cubic.grow(round * ROUND_TRIP, cubic.window(), ROUND_TRIP);
        }
        let growth = |round: usize| (windows[round + 20] - windows[round]) / 20.0;
        assert!((growth(10) - 0.53).abs() < 0.02 && (growth(70) - 1.0).abs() < 0.02, "{windows:?}");
    }
}
