//! Tests that users' files mean the same however Windows saves them.

use crate::support::{Outcome, Workspace};

/// The text in UTF-8 and UTF-16 with byte order marks, and in Windows-1252, which begins like Unicode.
fn saved_on_windows(text: &str) -> [Vec<u8>; 3] {
    let text = text.replace('\n', "\r\n");
    let marked = format!("\u{feff}{text}");
    [
        marked.as_bytes().to_vec(),
        marked.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        text.chars().map(|character| u8::try_from(character).unwrap()).collect(),
    ]
}

/// Asserts that a command prints the same for `plain` and for each form of `text`, and returns that output.
fn same_output(command: &[&str], file: &str, plain: &str, text: &str, status: i32) -> String {
    let workspace = Workspace::new();
    workspace.write(file, plain);
    let run = || Outcome::of(workspace.splay(&[command, &[file]].concat())).ended(status).out;
    let expected = run();
    for bytes in saved_on_windows(text) {
        std::fs::write(workspace.path().join(file), &bytes).unwrap();
        assert_eq!(run(), expected, "{bytes:?}");
    }
    expected
}

#[test]
fn a_history_has_the_same_verdict() {
    let stale_read = r#"[
        {"process": 0, "type": "invoke", "f": "write", "value": "Zürich"},
        {"process": 0, "type": "ok", "f": "write", "value": "Zürich"},
        {"process": 0, "type": "invoke", "f": "write", "value": "Genève"},
        {"process": 0, "type": "ok", "f": "write", "value": "Genève"},
        {"process": 1, "type": "invoke", "f": "read", "value": null},
        {"process": 1, "type": "ok", "f": "read", "value": "Zürich"}
    ]"#;
    let out = same_output(&["check"], "history.json", stale_read, stale_read, 1);
    assert!(out.contains("violated"), "{out}");
}

#[test]
fn a_table_keeps_its_microseconds() {
    let plain = "from,to,latency (ms)\nZürich,b,2\nZürich,c,3\nb,c,4\n";
    let text = "from,to,latency (µs)\nZürich,b,2000\nZürich,c,3000\nb,c,4000\n";
    let out = same_output(&["topology", "convert"], "sites.csv", plain, text, 0);
    assert!(out.contains("Zürich"), "{out}");
}

#[test]
fn a_script_can_have_no_break_spaces() {
    let plain = "from 0s to 1h sessions quantiles(50% 10m, 80% 40m, 100% 2h)\n";
    same_output(&["churn", "expand", "-n", "20"], "a.churn", plain, &plain.replace(' ', "\u{a0}"), 0);
}
