//! Which releases of the three programs work together.
//!
//! Releases differ in their libraries, their emulated networks and their reports, so a job never mixes them: a controller only
//! gives seats to splayds of its own release. The controller is upgraded first, though, and that mustn't kill the jobs that are
//! running. So the splayds of the preceding release stay connected, until they've finished their instances and emptied their
//! spools. Any other splayd keeps its spool, and retries.

/// The release of this build.
pub const RELEASE: &str = env!("CARGO_PKG_VERSION");

/// Fails with the upgrade that is needed, unless a splayd and a controller of these releases may have a session.
pub fn check_session(splayd: &str, controller: &str) -> Result<(), String> {
    let outdated = match (numbers(splayd), numbers(controller)) {
        _ if splayd == controller => return Ok(()),
        (Some(own), Some(other)) if own > other => "controller",
        (Some([major, minor, _]), Some(other)) if major == other[0] && other[1] - minor <= 1 => return Ok(()),
        _ => "splayd",
    };
    Err(format!("the splayd has release {splayd}, and the controller {controller}; upgrade the {outdated}"))
}

fn numbers(release: &str) -> Option<[u32; 3]> {
    let numbers: Option<Vec<u32>> = release.split('.').map(|number| number.parse().ok()).collect();
    numbers?.try_into().ok()
}

/// Fails unless a `splay` command may submit jobs to a controller. Either could misread the other's options.
pub fn check_submitter(command: &str, controller: &str) -> Result<(), String> {
    if command == controller {
        return Ok(());
    }
    Err(format!(
        "splay has release {command}, and the controller {controller}; submit jobs with the controller's release"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_controller_accepts_its_own_release_and_the_preceding_one() {
        for splayd in ["2.10.1", "2.10.0", "2.9.0", "2.9.7"] {
            assert_eq!(check_session(splayd, "2.10.1"), Ok(()), "{splayd}");
        }
        for (splayd, outdated) in [
            ("2.8.0", "splayd"),
            ("1.10.1", "splayd"),
            ("", "splayd"),
            ("2.10.2", "controller"),
            ("3.0.0", "controller"),
        ] {
            let refusal = check_session(splayd, "2.10.1").unwrap_err();
            assert!(refusal.ends_with(&format!("upgrade the {outdated}")), "{refusal}");
        }
    }
}
