//! Tests that every service shuts down cleanly on every signal that asks it to.

use std::net::TcpStream;
use std::os::unix::net::UnixStream;
use std::process::{Command, Stdio};

use rustix::process::Signal;

use crate::support::{Running, Workspace, eventually, free_ports};

const SIGNALS: [Signal; 4] = [Signal::INT, Signal::TERM, Signal::HUP, Signal::QUIT];

fn wait_for_file(workspace: &Workspace, name: &str) {
    eventually(name, || workspace.path().join(name).exists());
}

#[test]
fn every_signal_gives_the_status_of_ctrl_c() {
    let workspace = Workspace::new();
    for signal in SIGNALS {
        for (words, status) in [
            ("etcd --memory --listen 127.0.0.1:PORT", 0),
            ("objstore serve --port PORT", 130),
            ("traffic dummy_test -H 127.0.0.1 -C PORT", 130),
        ] {
            let port = free_ports(1);
            let words = words.replace("PORT", &port.to_string());
            let running = workspace.start(&words.split(' ').collect::<Vec<_>>());
            eventually("it listens", || TcpStream::connect(("127.0.0.1", port)).is_ok());
            running.signal(signal);
            assert_eq!(running.wait().status, Some(status), "{words}: {signal:?}");
        }
    }
}

#[test]
#[ignore = "full tier: runs in real time"]
fn a_disk_finishes_its_request_and_closes_its_handles() {
    for (signal, lua) in SIGNALS.into_iter().flat_map(|signal| [(signal, "5.3"), (signal, "luajit")]) {
        let workspace = Workspace::new();
        workspace.write(
            "disk.lua",
            "local image = io.open('image', 'w')
             function open() return {} end function get_size() return 512 end function pread() end
             function pwrite(h, data)
               io.open('busy', 'w'):close()
               if jit then require('splay.events').sleep(0.5) else io.popen 'sleep 0.5':close() end
               h.data = data
             end
             function close(h) image:write(h.data) end",
        );
        workspace.write(
            "client.lua",
            "require 'splay.base'
             events.run(function() require('splay.nbd').connect('./socket'):pwrite('kept', 0) events.sleep(60) end)",
        );
        let server = workspace.start(&["nbd", "--lua", lua, "-U", "socket", "-P", "pid", "disk.lua"]);
        wait_for_file(&workspace, "pid");
        let _client = workspace.start(&["lua", "client.lua"]);
        wait_for_file(&workspace, "busy");
        server.signal(signal);
        assert_eq!(server.wait().ended(0).err, "");
        assert_eq!(workspace.read("image"), "kept", "{lua}: {signal:?}");
        assert!(!workspace.path().join("socket").exists() && !workspace.path().join("pid").exists());
    }
}

#[test]
fn nohup_keeps_a_service_running() {
    let workspace = Workspace::new();
    workspace
        .write("disk.lua", "function open() end function get_size() return 512 end function pread() end");
    let mut nohup = Command::new("nohup");
    nohup.args([env!("CARGO_BIN_EXE_splay"), "nbd", "-U", "socket", "-P", "pid", "disk.lua"]);
    let server =
        Running::new(nohup.current_dir(workspace.path()).stdout(Stdio::null()).spawn().expect("nohup"));
    wait_for_file(&workspace, "pid");
    server.signal(Signal::HUP);
    std::thread::sleep(std::time::Duration::from_millis(200));
    UnixStream::connect(workspace.path().join("socket")).expect("it still listens");
    server.signal(Signal::TERM);
    server.wait().ended(0);
}
