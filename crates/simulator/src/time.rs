//! Virtual time.

use std::time::Duration;

/// Nanoseconds of virtual time since the beginning of the run; 584 years fit.
pub type Time = u64;

/// Converts a duration; one that does not fit becomes the greatest time.
pub(crate) fn nanoseconds(duration: Duration) -> Time {
    Time::try_from(duration.as_nanos()).unwrap_or(Time::MAX)
}
