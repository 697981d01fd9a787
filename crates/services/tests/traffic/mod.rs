//! Traffic in the sandbox takes a grant, and counts against the limits of the instance.

use crate::new_stage;

#[test]
fn traffic_takes_a_grant() {
    let stage = new_stage();
    let refused = r#"
        local traffic = require "splay.traffic"
        print(traffic.run { host = "127.0.0.1" })
        print(traffic.serve { native = false })
        local S = traffic.syscalls()
        print(S.setsockopt(1, S.SOL_SOCKET, S.SO_PRIORITY, 1))
    "#;
    let line = "1 nil\tOperation not permitted";
    assert_eq!(stage.run(&[refused]), [line, line, line, "1 END Finished"]);
}

#[test]
fn traffic_keeps_within_limits() {
    let stage = new_stage();
    let program = r#"
        require "splay.base"
        local traffic = require "splay.traffic"
        local function run(settings)
          print(traffic.run(misc.merge(settings, { host = "127.0.0.1", control_port = 7180, port = 7181,
            patience = 10 })))
        end
        events.run(function()
          print(traffic.serve { control_port = 7180, port = 80 })
          run { host = "127.0.0.2" }
          run { threads = 3, flows = 3 }
          run { flows = 20 }
          events.thread(function()
            local _, reason = traffic.serve { workload = "tcp_stream", control_port = 7180,
              port = 7181, patience = 10 }
            if reason then print("server", reason) end
          end)
          run { workload = "tcp_stream" }
          local socket = require "socket.core"
          local to = socket.udp()
          print(to:sendto(("x"):rep(20000), "127.0.0.1", 7190))
        end)
    "#;
    let restricted = "1 nil\trestricted";
    let mut lines = stage.run_with_traffic(program, 2);
    // The bytes that the test sent count against the limit.
    let last = lines.pop();
    assert_eq!(
        lines,
        [
            restricted,
            restricted,
            restricted,
            restricted,
            "1 nil\trestricted: max_send_bytes",
            "1 nil\trestricted",
        ]
    );
    assert_eq!(last.as_deref(), Some("1 END Finished"));
    let with_native_hook = r#"
        local traffic = require "splay.traffic"
        print(traffic.run { host = "127.0.0.1", control_port = 7182, port = 7183, patience = 0.2,
          hooks = { socket = print } })
    "#;
    // Hooks have no `print`.
    let lines = stage.run_with_traffic(with_native_hook, 2);
    assert!(lines[0].contains("native function") || lines[0].contains("Connection refused"), "{lines:?}");
}
