//! The file with this user's sessions at controllers. Only the user can read it.

use std::collections::BTreeMap;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use splay_common::failure::Failure;
use splay_files::private;

#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub struct Session {
    /// `https://host:port`.
    pub url: String,
    /// SHA-256 of the controller's certificate; empty: the system's certificate authorities decide.
    pub fingerprint: String,
    pub token: String,
    pub user: String,
    /// Seconds since 1970. Using the session moves its real end beyond this time.
    pub expires_at: f64,
    /// For a testbed of `splay up`: the name of its machines.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub machines: Option<String>,
    /// What that name stands for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub identity: Option<splay_machines::Identity>,
}

impl std::fmt::Debug for Session {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Session { url, user, .. } = self;
        f.debug_struct("Session").field("url", url).field("user", user).finish_non_exhaustive()
    }
}

#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Sessions {
    /// Name of the session that commands use by default.
    pub current: Option<String>,
    /// Sessions by name.
    pub controllers: BTreeMap<String, Session>,
}

/// The path of the file.
pub fn path() -> Result<PathBuf, Failure> {
    let Some(folder) = splay_common::xdg::config_folder() else {
        return Err(Failure::Usage("HOME isn't set, so there's nowhere to store sessions".to_owned()));
    };
    Ok(folder.join("splay/controllers.json"))
}

/// Completes a controller's address: `https://` is optional if there is a port or a dot.
pub fn address(text: &str) -> Option<String> {
    let text = text.trim_end_matches('/');
    if !text.contains([':', '.']) {
        return None;
    }
    let url = if text.contains("://") { text.to_owned() } else { format!("https://{text}") };
    splay_protocol::join::is_controller_url(&url).then_some(url)
}

impl Sessions {
    /// Reads the file. A missing file means no sessions.
    pub fn load(path: &Path) -> Result<Sessions, Failure> {
        match std::fs::read(path) {
            Ok(bytes) => serde_json::from_slice(&bytes).map_err(|error| {
                // The message omits the text, which contains tokens.
                let (line, column) = (error.line(), error.column());
                Failure::NotLoggedIn(format!(
                    "{}:{line}:{column}: not a valid sessions file; remove it and log in again",
                    path.display()
                ))
            }),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Sessions::default()),
            Err(source) => Err(Failure::Read { path: path.to_owned(), source }),
        }
    }

    /// Replaces the file atomically.
    pub fn save(&self, path: &Path) -> Result<(), Failure> {
        let text = serde_json::to_vec_pretty(self).expect("sessions are JSON");
        let folder = path.parent().expect("the file is in a folder");
        let new = path.with_extension(format!("new.{}", std::process::id()));
        let write = || {
            private::create_folder(folder)?;
            let mut file = private::create(&new)?;
            file.write_all(&text)?;
            file.sync_all()?;
            std::fs::rename(&new, path)
        };
        write().map_err(|source| Failure::Write { path: path.to_owned(), source })
    }

    /// Adds or replaces a session and makes it the current one.
    pub fn add(&mut self, name: &str, session: Session) {
        self.controllers.insert(name.to_owned(), session);
        self.current = Some(name.to_owned());
    }

    /// Removes a session. If it was the current one, another becomes current.
    pub fn remove(&mut self, name: &str) -> Option<Session> {
        let removed = self.controllers.remove(name);
        if self.current.as_deref() == Some(name) {
            self.current = self.controllers.keys().next().cloned();
        }
        removed
    }

    /// Finds a session by its name or address.
    pub fn find(&self, name_or_url: &str) -> Option<(&str, &Session)> {
        let url = address(name_or_url);
        let by_url = || self.controllers.iter().find(|(_, session)| url.as_ref() == Some(&session.url));
        let found = self.controllers.get_key_value(name_or_url).or_else(by_url);
        found.map(|(name, session)| (name.as_str(), session))
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    #[test]
    fn addresses_as_people_write_them() {
        assert_eq!(address("https://a:1/").as_deref(), Some("https://a:1"));
        assert_eq!(address("127.0.0.1:8443").as_deref(), Some("https://127.0.0.1:8443"));
        assert_eq!(address("splay.example.org").as_deref(), Some("https://splay.example.org"));
        for bad in ["lab", "http://a:1", "https://a/b", ""] {
            assert_eq!(address(bad), None, "{bad}");
        }
    }

    #[test]
    fn sessions_are_kept_private() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("a/b.json");
        let mut sessions = Sessions::load(&path).unwrap();
        let session = Session {
            url: "https://a:1".into(),
            fingerprint: String::new(),
            token: "hush".into(),
            user: "ann".into(),
            expires_at: 7.0,
            machines: None,
            identity: None,
        };
        assert!(!format!("{session:?}").contains("hush"));
        sessions.add("a", session.clone());
        sessions.add("b", Session { url: "https://b".into(), ..session });
        sessions.save(&path).unwrap();
        assert_eq!(std::fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
        let mut read = Sessions::load(&path).unwrap();
        assert_eq!(read, sessions);
        for wanted in ["a", "https://a:1/", "a:1"] {
            assert_eq!(read.find(wanted).unwrap().0, "a");
        }
        assert!(read.find("a:2").is_none());
        read.remove("b");
        assert_eq!(read.current.as_deref(), Some("a"));
        std::fs::write(&path, "{\"controllers\": {\"a\": {\"token\": \"hush\"}}}").unwrap();
        assert!(!Sessions::load(&path).unwrap_err().to_string().contains("hush"));
    }
}
