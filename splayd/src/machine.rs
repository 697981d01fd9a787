//! The parts of the configuration that depend on the machine: its name, its data folder and its address.

use std::net::IpAddr;
use std::path::{Path, PathBuf};

use rustix::fs::{Access, access};
use splay_drivers::system::addresses;

const SYSTEM_DATA_FOLDER: &str = "/var/lib/splayd";

pub fn host_name() -> String {
    let name = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
    let name = name.trim();
    if name.is_empty() { "splayd".to_owned() } else { name.to_owned() }
}

/// The system's folder, if this user can write it. Otherwise each machine has one in the home, which machines may share.
pub fn default_data_folder() -> PathBuf {
    let system = Path::new(SYSTEM_DATA_FOLDER);
    let nearest = system.ancestors().find(|folder| folder.exists());
    let is_writable = nearest.is_some_and(|folder| access(folder, Access::WRITE_OK).is_ok());
    match xdg::BaseDirectories::new().state_home {
        Some(state) if !is_writable => state.join("splayd").join(host_name()),
        _ => system.to_owned(),
    }
}

/// Replaces a network or an interface by the machine's address there. Addresses and host names stay.
pub fn announced_address(text: String) -> Result<String, String> {
    if let Ok(network) = text.parse() {
        return addresses::in_network(network).map(|address| address.to_string());
    }
    if let Some((_, address)) = addresses::all().into_iter().find(|(interface, _)| *interface == text) {
        return Ok(address.to_string());
    }
    let is_name = text.chars().all(|c| c.is_alphanumeric() || ".-_".contains(c));
    if is_name || text.parse::<IpAddr>().is_ok() {
        Ok(text)
    } else {
        Err(format!("`{text}` is no address, network, interface or host name"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn networks_and_interfaces_become_addresses() {
        let announced = |text: &str| announced_address(text.to_owned());
        for text in ["lo", "127.0.0.0/8", "127.0.0.1"] {
            assert_eq!(announced(text).unwrap(), "127.0.0.1");
        }
        assert_eq!(announced("node-1.example.org").unwrap(), "node-1.example.org");
        for text in ["203.0.113.0/24", "10.0.0.0/33", "10.0.0.1:22000"] {
            assert!(announced(text).unwrap_err().contains(text));
        }
    }
}
