//! What `splay up` keeps, who can read it, and what reaches a terminal from it.

use std::os::unix::fs::PermissionsExt as _;

use crate::support::testbed::{inside, programs};
use crate::support::{Outcome, Workspace};

const WRITER: &str =
    "print('line') local file = io.open('results/answer', 'w') file:write('42') file:close()";

/// Runs a script in a testbed with this folder.
fn in_folder(workspace: &Workspace, folder: &str, script: &str) -> Outcome {
    programs();
    let mut command = workspace.splay(&["up", "-n", "1", "--data", folder, "--exec", "bash", "-euc", script]);
    command.env("XDG_CONFIG_HOME", workspace.path());
    Outcome::of(command).ended(0)
}

/// Returns the folder that the testbed has left, and checks that it has named it.
fn kept_after(workspace: &Workspace, script: &str) -> Option<String> {
    let outcome = inside(workspace, 1, &format!("echo $SPLAY_UP > folder\n{script}"));
    assert!(!std::fs::exists(workspace.read("folder").trim()).unwrap(), "{outcome:#?}");
    let kept = std::fs::read_dir(workspace.path().join(".state/splay/testbeds")).ok()?.next()?;
    let kept = kept.unwrap().path().display().to_string();
    assert!(outcome.err.contains(&format!("splay up --data {kept}")), "{outcome:#?}");
    assert!(outcome.err.contains(&format!("rm -r {kept}")), "{outcome:#?}");
    Some(kept)
}

const SUBMIT: &str = "id=$(splay submit app.lua -n 1 --detach); echo $id > id; \
                      until splay job $id | grep '^ended' > /dev/null; do sleep 0.1; done";

#[test]
#[ignore = "full tier: runs in real time"]
fn a_temporary_testbed_is_kept_unless_all_its_data_was_fetched() {
    for (fetch, is_kept) in [
        ("splay logs $id; splay results $id", true),
        ("splay logs $id --tail 0; splay results $id -o got", true),
        ("splay logs $id; splay results $id -o got", false),
        ("splay delete $id; splay submit app.lua -n 1 --wait --results runs", false),
    ] {
        let workspace = Workspace::with(WRITER);
        assert_eq!(kept_after(&workspace, &format!("{SUBMIT}\n{fetch}")).is_some(), is_kept, "{fetch}");
    }
}

#[test]
#[ignore = "full tier: runs in real time"]
fn the_results_of_a_running_job_outlive_a_stopped_or_killed_testbed() {
    for signal in ["INT", "KILL"] {
        let workspace = Workspace::with(&format!(
            "require 'splay.base' {WRITER} print('written') events.run(function() events.sleep(600) end)"
        ));
        let script = format!(
            "id=$(splay submit app.lua -n 1 --detach); echo $id > id\n\
             until splay logs $id | grep written; do sleep 0.1; done; kill -{signal} $PPID"
        );
        let kept = kept_after(&workspace, &script).expect(signal);
        let fetch = "until splay results $(cat id) | grep answer; do sleep 0.1; done; splay results $(cat id) -o got || true";
        in_folder(&workspace, &kept, fetch);
        assert_eq!(workspace.read("got/1/answer"), "42");
    }
}

#[test]
#[ignore = "full tier: runs in real time"]
fn a_folder_of_any_name_gets_only_private_files_and_no_valid_token() {
    let workspace = Workspace::with(&format!("require 'module' {WRITER}"));
    workspace.write("module.lua", "");
    let name = "run%20one? #it's \"donne\u{301}es\";\\";
    let folder = workspace.path().join(name);
    std::fs::create_dir(&folder).unwrap();
    for earlier in ["join-token", "controller.log"] {
        std::fs::write(folder.join(earlier), "").unwrap();
    }
    in_folder(&workspace, name, "splay submit app.lua -n 1 --wait");
    let stranger = "timeout 10 splayd join \"@$SPLAY_UP/join-token\" --data-directory stranger 2>&1 || true";
    let outcome = in_folder(&workspace, name, stranger);
    assert!(outcome.out.contains("the join token was revoked"), "{outcome:#?}");
    for entry in std::fs::read_dir(&folder).unwrap() {
        let path = entry.unwrap().path();
        assert_eq!(path.metadata().unwrap().permissions().mode() & 0o077, 0, "{}", path.display());
    }
}

#[test]
#[ignore = "full tier: runs in real time"]
fn no_command_passes_on_the_escapes_in_a_users_text() {
    let workspace = Workspace::with("error('a\\27[2J\\nowner ann', 0)");
    let script = r#"text=$'x\e[2J\xc2\x9b\nowner ann'
        splay tokens add "$text" > /dev/null
        splay node splayd-1 --set-label "note=$text" || true
        id=$(splay submit app.lua -n 1 --detach --description "$text" -- "$text")
        until splay job $id | grep '^ended' > /dev/null; do sleep 0.1; done
        splay kill $(splay submit app.lua --detach --at 2100-01-01) --reason "$text"
        for command in jobs "job $id" "job $id --json" nodes 'node splayd-1' tokens audit; do splay $command; done"#;
    let outcome = inside(&workspace, 1, script).ended(0);
    let shown = format!("{}{}", outcome.out, outcome.err);
    assert!(shown.contains("x\\u001b[2J"), "{shown}");
    assert!(!shown.contains(['\x1b', '\u{9b}']) && !shown.contains("\nowner ann"), "{shown:?}");
}

#[test]
#[ignore = "full tier: runs in real time"]
fn a_job_whose_lines_exceed_a_quota_fails_and_names_the_remedy() {
    let workspace = Workspace::with("print('line')");
    workspace.write("controller.toml", "max_user_log_bytes = 1");
    let script = r#"splay-controller serve --config controller.toml --data data --listen 127.0.0.1:0 > out 2> log &
        trap 'kill $(jobs -p); wait' EXIT
        until grep -q password out; do sleep 0.1; done
        unset SPLAY_CONTROLLER SPLAY_TOKEN
        address=$(sed -n 's/^listening on \([^,]*\),.*/\1/p' out)
        sed -n 's/.*password \([^ ]*\) .*/\1/p' out | splay login $address -u admin --fingerprint $(sed -n 's/.*sha256 //p' out)
        splay join-tokens add --controller $address > token
        splayd run --join @token --data-directory machine --ports "$(sed -n 's/^ports = "\(.*\)"/\1/p' $SPLAY_UP/splayd-1.toml)" 2> splayd.log &
        until splay nodes | grep ' online '; do sleep 0.1; done
        splay submit app.lua -n 1 --wait 2> waited || echo "status $?"
        splay job $(splay jobs | awk 'NR == 2 { print $1 }') > shown"#;
    let outcome = inside(&workspace, 1, script).ended(0);
    assert!(outcome.out.contains("status 16"), "{outcome:#?}");
    for name in ["waited", "shown"] {
        let text = workspace.read(name);
        let loss =
            "possibly with samples: the user's logs have reached `max_user_log_bytes`; `splay delete JOB`";
        assert!(text.contains(loss), "{text}");
    }
}
