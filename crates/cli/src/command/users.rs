//! `splay users`: users of a controller.

use std::process::ExitCode;

use clap::{Args, Subcommand, ValueEnum};
use splay_common::failure::Failure;
use splay_engines::input::password::read_password;
use splay_protocol::api::{ChangeUser, NewUser, Role, User};

use crate::testbed::client::path_segment;
use crate::testbed::table::Table;
use crate::testbed::times::local_time;
use crate::testbed::{ControllerArgs, STATUSES};

const EXAMPLES: &str = "\
Examples:
  splay users
  splay users add bob                       add a user, prompting for a password
  echo secret-words | splay users add bot --role read-only
  splay users role ann admin
  splay users limit ann --seats 200         limit the total seats across her jobs
  splay users limit ann --seat-hours 5000   limit her usage over 30 days
  splay users password ann                  change her password (administrators)
  splay users remove ann
  splay users password                      change your own password

Roles: `admin` can do everything. `user` can manage their own jobs and view the splayds. `read-only`
can view all jobs, logs and splayds, but can't change anything.
";

/// Manage a controller's users.
#[derive(Debug, Args)]
#[command(after_help = format!("{EXAMPLES}\n{STATUSES}"), args_conflicts_with_subcommands = false)]
pub struct UsersArgs {
    #[command(subcommand)]
    action: Option<Action>,
    #[command(flatten)]
    target: ControllerArgs,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Add a user, prompting for the password or reading it from standard input.
    #[command(
        after_help = "Examples:\n  splay users add bob\n  echo secret-words | splay users add bot --role read-only"
    )]
    Add {
        /// User name: letters, digits, `.`, `_` and `-`.
        name: String,
        /// The user's role.
        #[arg(long, default_value = "user")]
        role: RoleArg,
    },
    /// Remove a user and kill their jobs. A new user with the same name won't inherit the jobs.
    #[command(after_help = "Examples:\n  splay users remove ann")]
    Remove {
        /// User name.
        name: String,
    },
    /// Change a password, and revoke all of the user's sessions and tokens.
    #[command(after_help = "Examples:\n  splay users password ann\n  splay users password")]
    Password {
        /// User name [default: your own].
        name: Option<String>,
    },
    /// Change a user's role.
    #[command(after_help = "Examples:\n  splay users role ann admin")]
    Role {
        /// User name.
        name: String,
        /// The new role.
        role: RoleArg,
    },
    /// Limit the total seats used by a user's jobs. Jobs that would exceed a limit wait in the queue.
    #[command(
        after_help = "Examples:\n  splay users limit ann --seats 200\n  splay users limit ann --seat-hours 5000\n  splay users limit ann --seats 0"
    )]
    Limit {
        /// User name.
        name: String,
        /// Maximum number of seats in use at a time (0 for no limit).
        #[arg(long, value_name = "N", required_unless_present = "seat_hours")]
        seats: Option<u32>,
        /// Maximum seat-hours over the last 30 days, as counted by `splay usage` (0 for no limit).
        #[arg(long, value_name = "H")]
        seat_hours: Option<f64>,
    },
    /// Show who you're logged in as.
    #[command(after_help = "Examples:\n  splay users me")]
    Me,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum RoleArg {
    Admin,
    User,
    ReadOnly,
}

impl From<RoleArg> for Role {
    fn from(role: RoleArg) -> Role {
        match role {
            RoleArg::Admin => Role::Admin,
            RoleArg::User => Role::User,
            RoleArg::ReadOnly => Role::ReadOnly,
        }
    }
}

fn word(role: Role) -> String {
    match role {
        Role::Admin => "admin",
        Role::User => "user",
        Role::ReadOnly => "read-only",
    }
    .to_owned()
}

pub fn execute(args: UsersArgs) -> Result<ExitCode, Failure> {
    let client = args.target.client()?;
    let target = &args.target;
    match args.action {
        None => {
            let users: Vec<User> = client.get("/users")?;
            target.show(&users, |users| {
                let mut table = Table::new(&["USER", "ROLE", ">SEATS", ">SEAT-HOURS", "SINCE"]);
                for user in users {
                    let seats = user.max_seats.map_or_else(String::new, |seats| seats.to_string());
                    let hours = user.max_seat_hours.map_or_else(String::new, |hours| hours.to_string());
                    table.row([
                        user.name.clone(),
                        word(user.role),
                        seats,
                        hours,
                        local_time(user.created_at),
                    ]);
                }
                table.to_string()
            })?;
        }
        Some(Action::Add { name, role }) => {
            let password = read_password(&format!("Password for {name}: "), false)?;
            client.send_empty(
                "POST",
                "/users",
                Some(&NewUser { name: name.clone(), password, role: role.into() }),
            )?;
            target.confirm(&format!("user {name} added"))?;
        }
        Some(Action::Remove { name }) => {
            client.send_empty("DELETE", &format!("/users/{}", path_segment(&name)), None::<&()>)?;
            target.confirm(&format!("user {name} removed; its jobs have been ended"))?;
        }
        Some(Action::Password { name }) => {
            let me: User = client.get("/users/me")?;
            let own = name.as_ref().is_none_or(|name| *name == me.name);
            let name = name.unwrap_or(me.name);
            let old_password = if own { Some(read_password("Current password: ", false)?) } else { None };
            let password = Some(read_password(&format!("New password for {name}: "), false)?);
            let change = ChangeUser { old_password, password, ..ChangeUser::default() };
            client.send_empty("PATCH", &format!("/users/{}", path_segment(&name)), Some(&change))?;
            let again = if own { ": log in again" } else { "" };
            target
                .confirm(&format!("password of {name} changed; all sessions of {name} have ended{again}"))?;
        }
        Some(Action::Role { name, role }) => {
            let change = ChangeUser { role: Some(role.into()), ..ChangeUser::default() };
            client.send_empty("PATCH", &format!("/users/{}", path_segment(&name)), Some(&change))?;
            target.confirm(&format!("{name}'s role is now {}", word(role.into())))?;
        }
        Some(Action::Limit { name, seats, seat_hours }) => {
            let change = ChangeUser { max_seats: seats, max_seat_hours: seat_hours, ..ChangeUser::default() };
            let user: User = client.send("PATCH", &format!("/users/{}", path_segment(&name)), &change)?;
            let limits = [
                user.max_seats.map(|seats| format!("hold {seats} seats")),
                user.max_seat_hours.map(|hours| format!("use {hours} seat-hours in 30 days")),
            ];
            let limits: Vec<String> = limits.into_iter().flatten().collect();
            target.confirm(&if limits.is_empty() {
                format!("{name} has no limit now")
            } else {
                format!("{name} may now {}", limits.join(" and "))
            })?;
        }
        Some(Action::Me) => {
            let me: User = client.get("/users/me")?;
            target.show(&me, |me| format!("{} ({}) at {}\n", me.name, word(me.role), client.url()))?;
        }
    }
    Ok(ExitCode::SUCCESS)
}
