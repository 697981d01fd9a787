//! The scale of an axis: where a value lies, and which values get a label.

/// A linear or logarithmic scale between two values.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Scale {
    pub first: f64,
    pub last: f64,
    pub is_log: bool,
}

impl Scale {
    /// A scale that shows all values. A linear scale includes 0 if it `has_zero`. `range` takes precedence.
    pub fn new(
        values: impl Iterator<Item = f64>,
        is_log: bool,
        has_zero: bool,
        range: Option<(f64, f64)>,
    ) -> Scale {
        let shown = values.filter(|value| value.is_finite() && (!is_log || *value > 0.0));
        let (mut first, mut last) =
            shown.fold((f64::INFINITY, f64::NEG_INFINITY), |(a, b), v| (a.min(v), b.max(v)));
        if first > last {
            (first, last) = (1.0, 10.0);
        }
        if is_log {
            if first == last {
                (first, last) = (first / 2.0, last * 2.0);
            }
            // Room for the marks at the ends.
            let room = (last / first).powf(0.04);
            (first, last) = (first / room, last * room);
        } else {
            if has_zero {
                (first, last) = (first.min(0.0), last.max(0.0));
            }
            if has_zero && first == last {
                last = 1.0;
            }
            if first == last {
                let room = first.abs().max(1.0) / 2.0;
                (first, last) = (first - room, last + room);
            }
            let room = (last - first) * 0.04;
            // Nothing is below a zero that was added.
            first = if has_zero && first == 0.0 { 0.0 } else { first - room };
            last = if has_zero && last == 0.0 { 0.0 } else { last + room };
        }
        match range {
            Some(range) if !is_log || range.0 > 0.0 => (first, last) = range,
            // A logarithmic axis has no 0, so it begins at the data.
            Some((_, end)) if end > 0.0 => (first, last) = (first.min(end / 2.0), end),
            _ => {}
        }
        Scale { first, last, is_log }
    }

    /// The position of a value: 0 at the first end, 1 at the last. `None`: a logarithmic scale lacks it.
    pub fn position(&self, value: f64) -> Option<f64> {
        let position = if self.is_log {
            (value / self.first).ln() / (self.last / self.first).ln()
        } else {
            (value - self.first) / (self.last - self.first)
        };
        position.is_finite().then_some(position)
    }

    /// Whether a value is between the ends.
    pub fn shows(&self, value: f64) -> bool {
        self.position(value).is_some_and(|position| (-1e-9..=1.0 + 1e-9).contains(&position))
    }

    /// About `most` round values for labels.
    pub fn ticks(&self, most: usize) -> Vec<f64> {
        if self.is_log {
            let powers = self.first.log10().floor() as i32..=self.last.log10().ceil() as i32;
            for digits in [&[1.0][..], &[1.0, 3.0], &[1.0, 2.0, 5.0]] {
                let all = powers
                    .clone()
                    .flat_map(|power| digits.iter().map(move |digit| digit * 10_f64.powi(power)));
                let shown: Vec<f64> = all.filter(|tick| self.shows(*tick)).collect();
                if shown.len() > 2 {
                    let step = shown.len().div_ceil(most.max(2));
                    return shown.into_iter().step_by(step).collect();
                }
            }
        }
        let width = (self.last - self.first) / most.max(2) as f64;
        let power = 10_f64.powf(width.log10().floor());
        let step = [1.0, 2.0, 5.0, 10.0].into_iter().map(|digit| digit * power).find(|step| *step >= width);
        let step = step.unwrap_or(width);
        // An end that is a step can be a little off it.
        let steps = (self.first / step - 1e-9).ceil() as i64..=(self.last / step + 1e-9).floor() as i64;
        let mut ticks: Vec<f64> = steps.map(|number| number as f64 * step).collect();
        // Ends that differ only in their last bits have no values between them.
        ticks.dedup();
        ticks.retain(|tick| !self.is_log || *tick > 0.0);
        ticks
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ticks_are_round() {
        let scale = |first: f64, last: f64, is_log| Scale { first, last, is_log };
        assert_eq!(scale(0.0, 5.2, false).ticks(6), [0.0, 1.0, 2.0, 3.0, 4.0, 5.0]);
        assert_eq!(scale(-0.1, 0.3, false).ticks(5), [-0.1, 0.0, 0.1, 0.2, 0.30000000000000004]);
        assert_eq!(scale(0.9, 1100.0, true).ticks(6), [1.0, 10.0, 100.0, 1000.0]);
        assert_eq!(scale(0.9, 12.0, true).ticks(6), [1.0, 3.0, 10.0]);
        assert_eq!(scale(2.5, 4.5, true).ticks(5), [2.5, 3.0, 3.5, 4.0, 4.5]);
    }

    #[test]
    fn every_range_has_an_end() {
        for values in [&[][..], &[0.0], &[1e17], &[-3.0, -3.0], &[f64::NAN, 1.0], &[f64::INFINITY]] {
            for (is_log, has_zero) in [(false, true), (false, false), (true, false)] {
                let scale = Scale::new(values.iter().copied(), is_log, has_zero, None);
                assert!(
                    scale.first < scale.last && (scale.last - scale.first).is_finite(),
                    "{values:?}: {scale:?}"
                );
                assert!(scale.ticks(6).len() < 20, "{scale:?}");
            }
        }
        let scale = Scale::new([0.0, 10.0].into_iter(), true, false, None);
        assert_eq!((scale.position(0.0), scale.shows(10.0)), (None, true));
    }
}
