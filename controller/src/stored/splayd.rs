//! Splayds.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use splay_model::Limits;
use splay_protocol::api::SplaydState;
use splay_protocol::session::SplaydInfo;

use super::submission::StoredLimits;

#[derive(Serialize, Deserialize)]
#[serde(remote = "SplaydState", rename_all = "snake_case")]
pub enum StoredSplaydState {
    Online,
    Offline,
    Lost,
    Revoked,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "SplaydInfo", default = "SplaydInfo::default")]
pub struct StoredSplaydInfo {
    name: String,
    labels: BTreeMap<String, String>,
    address: String,
    version: String,
    os: String,
    architecture: String,
    kernel: String,
    max_instances: u32,
    ports: (u16, u16),
    #[serde(with = "StoredLimits")]
    maxima: Limits,
    country: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    place: Option<(i64, i64)>,
    native: Vec<String>,
    degraded: Vec<String>,
    #[serde(skip_serializing_if = "is_zero")]
    unconfined: u8,
    #[serde(skip_serializing_if = "is_zero")]
    ephemeral: u8,
}

fn is_zero(flag: &u8) -> bool {
    *flag == 0
}
