//! Tests TLS in both engines with certificates that `openssl` makes today.

use std::process::Command;

use crate::support::{Outcome, Workspace, is_installed};

/// The first instance is the server. Both sides verify.
const HANDSHAKE: &str = r#"
require "splay.base"
local ssl = require "ssl"
local settings = { certificate = "chain.pem", key = "leaf.key", cafile = "root.pem", server_name = "localhost",
  verify = { "peer", "fail_if_no_peer_cert" }, mode = job.position == 1 and "server" or "client" }
local context = assert(ssl.newcontext(settings))
events.run(function()
  local server = job.position == 1 and assert(socket.bind("*", job.me.port))
  events.sleep(0.2)
  local first_bytes
  for _ = 1, 8 do
    local plain = assert(server and server:accept() or socket.connect(job.nodes[1].ip, job.nodes[1].port))
    local connection = assert(ssl.wrap(plain, context))
    local ok, why = connection:dohandshake()
    if not ok then print(why) os.exit(0) end
    connection:send("hello\n")
    assert(connection:receive())
    local _, bytes = connection:getstats()
    first_bytes = first_bytes or bytes
    if bytes ~= first_bytes then print("another number of bytes") end
  end
  print("verified")
  os.exit(0)
end)
"#;

/// Makes a root with `$ROOT` as its constraints, an intermediate and a leaf.
const CERTIFICATES: &str = "
new='-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes'
echo basicConstraints=CA:TRUE >middle.ext
echo subjectAltName=DNS:localhost >leaf.ext
openssl req -x509 $new -keyout root.key -out root.pem -subj /CN=root -addext basicConstraints=$ROOT
openssl req $new -keyout middle.key -subj /CN=middle |
  openssl x509 -req -CA root.pem -CAkey root.key -extfile middle.ext -out middle.pem
openssl req $new -keyout leaf.key -subj /CN=localhost |
  openssl x509 -req -CA middle.pem -CAkey middle.key -extfile leaf.ext -out leaf.pem
cat leaf.pem middle.pem >chain.pem
";

fn workspace(root_constraints: &str) -> Option<Workspace> {
    is_installed("openssl").then(|| {
        let workspace = Workspace::with(HANDSHAKE);
        let mut shell = Command::new("sh");
        shell.args(["-ec", CERTIFICATES]).env("ROOT", root_constraints).current_dir(workspace.path());
        Outcome::of(shell.into()).ended(0);
        workspace
    })
}

#[test]
#[ignore = "full tier: needs other programs, or root"]
fn a_simulation_verifies_new_certificates_and_has_handshakes_of_one_length() {
    let Some(workspace) = workspace("CA:TRUE") else { return };
    let outcome = Outcome::of(workspace.splay(&["sim", "app.lua", "-n", "2"])).ended(0);
    assert_eq!(outcome.lines(), ["verified", "verified"]);
}

#[test]
#[ignore = "full tier: needs other programs, or root"]
fn a_trusted_certificate_that_is_no_authority_signs_nothing() {
    let Some(workspace) = workspace("CA:FALSE") else { return };
    for outcome in [workspace.run(2, &[]), Outcome::of(workspace.splay(&["sim", "app.lua", "-n", "2"]))] {
        assert!(
            outcome.lines().contains(&"certificate verify failed (invalid CA certificate)"),
            "{outcome:?}"
        );
    }
}

#[test]
#[ignore = "full tier: needs other programs, or root"]
fn a_handshake_takes_the_round_trips_of_its_rfc() {
    let Some(workspace) = workspace("CA:TRUE") else { return };
    // With the round trip of TCP, of 100 ms: RFC 8446, figure 1, and RFC 5246, figure 1.
    for (protocol, seconds) in [("tlsv1_3", "0.20"), ("tlsv1_2", "0.30")] {
        let timed = HANDSHAKE
            .replace("{ certificate =", &format!("{{ protocol = '{protocol}', certificate ="))
            .replace("    local plain", "    local began = misc.time()\n    local plain")
            .replace("    connection:send", "    print(('%.2f'):format(misc.time() - began)) os.exit(0)\n--");
        workspace.write("app.lua", &timed);
        let words = ["sim", "app.lua", "-n", "2", "--latency", "50ms", "--instance", "2"];
        assert_eq!(Outcome::of(workspace.splay(&words)).ended(0).lines(), [seconds], "{protocol}");
    }
}
