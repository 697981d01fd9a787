//! `splay tokens` and `splay join-tokens`: credentials of programs and of new splayds.

use std::process::ExitCode;
use std::time::Duration;

use clap::{Args, Subcommand};
use splay_common::failure::{Failure, print_status};
use splay_model::node::is_loopback;
use splay_model::quantity::positive_duration;
use splay_protocol::api::{CreatedJoinToken, CreatedToken, JoinTokenInfo, NewJoinToken, NewToken, Token};
use splay_protocol::join::{JoinToken, controller_address};

use crate::testbed::client::path_segment;
use crate::testbed::table::Table;
use crate::testbed::times::{ago, local_time, now};
use crate::testbed::{ControllerArgs, STATUSES};

/// List, create and remove API tokens for programs.
#[derive(Debug, Args)]
#[command(after_help = format!(
    "Examples:\n  splay tokens\n  SPLAY_TOKEN=$(splay tokens add nightly --for 30d) splay jobs\n  \
     splay tokens remove t3f0c9a1b2d4\n\n\
     A token is shown only once. Without --metrics-only, it has all of its user's permissions.\n\n{STATUSES}"
))]
pub struct TokensArgs {
    #[command(subcommand)]
    action: Option<TokenAction>,
    #[command(flatten)]
    target: ControllerArgs,
}

#[derive(Debug, Subcommand)]
enum TokenAction {
    /// Create a token and print it.
    #[command(
        after_help = "Examples:\n  splay tokens add nightly --for 30d\n  splay tokens add prometheus --metrics-only"
    )]
    Add {
        /// What the token is for.
        name: String,
        /// How long the token is valid, up to a year.
        #[arg(long = "for", value_name = "TIME", default_value = "30d", value_parser = positive_duration)]
        time: Duration,
        /// Let the token read /metrics and nothing else, as Prometheus needs.
        #[arg(long)]
        metrics_only: bool,
    },
    /// Remove a token. Programs that use it lose access.
    #[command(after_help = "Examples:\n  splay tokens remove t3f0c9a1b2d4")]
    Remove {
        /// Token ID, as shown by `splay tokens`.
        id: String,
    },
}

pub fn execute(args: TokensArgs) -> Result<ExitCode, Failure> {
    let client = args.target.client()?;
    match args.action {
        None => {
            let tokens: Vec<Token> = client.get("/tokens")?;
            args.target.show(&tokens, |tokens| {
                if tokens.is_empty() {
                    return "no tokens\n".to_owned();
                }
                let mut table = Table::new(&["TOKEN", "FOR", "USER", "SINCE", "ENDS", "ACCESS"]);
                for token in tokens {
                    table.row([
                        token.id.clone(),
                        token.name.clone(),
                        token.user.clone(),
                        local_time(token.created_at),
                        ago(token.expires_at, now()),
                        if token.metrics_only { "metrics" } else { "all" }.to_owned(),
                    ]);
                }
                table.to_string()
            })?;
        }
        Some(TokenAction::Add { name, time, metrics_only }) => {
            let new = NewToken { name, expires_in: time.as_secs_f64(), metrics_only };
            let created: CreatedToken = client.send("POST", "/tokens", &new)?;
            args.target.show(&created, |created| format!("{}\n", created.token))?;
        }
        Some(TokenAction::Remove { id }) => {
            client.send_empty("DELETE", &format!("/tokens/{}", path_segment(&id)), None::<&()>)?;
            args.target.confirm(&format!("token {id} removed"))?;
        }
    }
    Ok(ExitCode::SUCCESS)
}

/// List, create and revoke the tokens that splayds use to enrol.
#[derive(Debug, Args)]
#[command(after_help = format!(
    "Examples:\n  splay join-tokens\n  splay join-tokens add --uses 20 --for 1d > token\n  \
     splay join-tokens add --url https://10.0.0.1:8443\n  splay join-tokens revoke k3f0c9a1b2d4\n\n\
     On each machine that should join, run: splayd run --join @token\n\n{STATUSES}"
))]
pub struct JoinTokensArgs {
    #[command(subcommand)]
    action: Option<JoinAction>,
    #[command(flatten)]
    target: ControllerArgs,
}

#[derive(Debug, Subcommand)]
enum JoinAction {
    /// Create a join token and print it.
    #[command(after_help = "Examples:\n  splay join-tokens add --uses 20 --for 1d > token")]
    Add {
        /// Allow N splayds to enrol with the token.
        #[arg(short = 'n', long, value_name = "N", default_value = "1", value_parser = clap::value_parser!(u32).range(1..))]
        uses: u32,
        /// How long the token is valid.
        #[arg(long = "for", value_name = "TIME", default_value = "7d", value_parser = positive_duration)]
        time: Duration,
        /// Controller URL that splayds should connect to [default: its configured URL].
        #[arg(long, value_name = "URL")]
        url: Option<String>,
    },
    /// Revoke a token. Splayds that have already enrolled aren't affected.
    #[command(after_help = "Examples:\n  splay join-tokens revoke k3f0c9a1b2d4")]
    Revoke {
        /// Token ID, as shown by `splay join-tokens`.
        id: String,
    },
}

pub fn execute_join(args: JoinTokensArgs) -> Result<ExitCode, Failure> {
    let client = args.target.client()?;
    match args.action {
        None => {
            let tokens: Vec<JoinTokenInfo> = client.get("/join-tokens")?;
            args.target.show(&tokens, |tokens| {
                if tokens.is_empty() {
                    return "no join tokens\n".to_owned();
                }
                let mut table = Table::new(&["TOKEN", ">USED", ">OF", "SINCE", "ENDS"]);
                for token in tokens {
                    let ends =
                        if token.revoked { "revoked".to_owned() } else { ago(token.expires_at, now()) };
                    let (used, uses) = (token.used.to_string(), token.uses.to_string());
                    table.row([token.id.clone(), used, uses, local_time(token.created_at), ends]);
                }
                table.to_string()
            })?;
        }
        Some(JoinAction::Add { uses, time, url }) => {
            let new = NewJoinToken { uses, expires_in: time.as_secs_f64(), url };
            let created: CreatedJoinToken = client.send("POST", "/join-tokens", &new)?;
            if !args.target.json {
                print_status("keep it secret: anyone with it can enrol a splayd");
                if let Ok(JoinToken { url, .. }) = created.join.parse()
                    && controller_address(&url).is_some_and(|(host, _)| is_loopback(host))
                {
                    print_status(&format!("it points to {url}; other machines need a token with --url"));
                }
            }
            args.target.show(&created, |created| format!("{}\n", created.join))?;
        }
        Some(JoinAction::Revoke { id }) => {
            client.send_empty("DELETE", &format!("/join-tokens/{}", path_segment(&id)), None::<&()>)?;
            args.target.confirm(&format!("join token {id} revoked"))?;
        }
    }
    Ok(ExitCode::SUCCESS)
}
