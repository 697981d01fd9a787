//! Data of one splayd, and the check whether it matches a job's filters.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use splay_model::node::is_loopback;
use splay_protocol::api::SplaydState;
use splay_protocol::release::RELEASE;
use splay_protocol::session::{SplaydInfo, Status};
use splay_protocol::submission::{Filters, Near};

use super::Micros;
use crate::stored::StoredSplaydInfo;

/// Record of a splayd in the store.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct SplaydRecord {
    /// Random identifier, `s` and 12 hexadecimal digits.
    pub id: String,
    /// Public key, in hexadecimal.
    pub key: String,
    /// Description that the splayd sent.
    #[serde(with = "StoredSplaydInfo")]
    pub info: SplaydInfo,
    /// Labels that an administrator has set.
    pub labels: BTreeMap<String, String>,
    /// IP address of its last session.
    pub peer: String,
    /// Time of the first connection.
    pub enrolled_us: Micros,
    /// True if the splayd may not connect any more.
    pub revoked: bool,
    /// Random identifier of its last process.
    pub incarnation: String,
    /// Time of the last change of state.
    pub since_us: Micros,
    /// True if an administrator wants no new instances on it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub drained: bool,
    /// True if an administrator removed the revoked splayd from the lists.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub forgotten: bool,
    /// The join token of an ephemeral splayd, until the token has its use back.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub borrowed_token: Option<String>,
}

/// A splayd in memory.
#[derive(Debug, Clone)]
pub struct Splayd {
    /// Part that the store keeps.
    pub record: SplaydRecord,
    /// Online, offline, lost or revoked.
    pub state: SplaydState,
    /// Number of the last report whose effects are stored.
    pub sequence: u64,
    /// Time of its last new report.
    pub reported_us: Micros,
    /// Last time at which files or reports have waited for its link.
    pub congested_us: Option<Micros>,
    /// Last status message, and its time.
    pub status: Option<(Micros, Status)>,
    /// Seats in use.
    pub used: u32,
    /// Exclusive job that has seats here.
    pub kept_for: Option<String>,
}

impl Splayd {
    /// Creates a splayd that is offline or revoked.
    pub fn new(record: SplaydRecord, sequence: u64) -> Splayd {
        let state = if record.revoked { SplaydState::Revoked } else { SplaydState::Offline };
        Splayd {
            record,
            state,
            sequence,
            reported_us: 0,
            congested_us: None,
            status: None,
            used: 0,
            kept_for: None,
        }
    }

    /// Address at which other hosts reach its instances.
    pub fn address(&self) -> &str {
        if self.record.info.address.is_empty() { &self.record.peer } else { &self.record.info.address }
    }

    /// True if only its own machine reaches its instances.
    pub fn is_on_loopback(&self) -> bool {
        is_loopback(self.address())
    }

    /// Its labels. The administrator's labels override its own.
    pub fn labels(&self) -> BTreeMap<String, String> {
        let mut labels = self.record.info.labels.clone();
        labels.extend(self.record.labels.clone());
        labels
    }

    /// True if a user's word is its identifier or name.
    pub fn has_name(&self, word: &str) -> bool {
        self.record.id == word || self.record.info.name == word
    }

    /// True if no list shows it. One that joined again is there again.
    pub fn is_forgotten(&self) -> bool {
        self.record.revoked && self.record.forgotten
    }

    /// True if it has the controller's release. Otherwise it gets no new seats.
    pub fn has_own_release(&self) -> bool {
        self.record.info.version == RELEASE
    }

    /// True if its machine has no room for another job.
    pub fn has_full_disk(&self) -> bool {
        self.status.as_ref().is_some_and(|(_, status)| status.disk_full == 1)
    }

    /// Number of free seats.
    pub fn free_seats(&self) -> u32 {
        self.record.info.max_instances.saturating_sub(self.used)
    }

    /// Returns the first filter that the splayd can never pass, as a text that follows a number of splayds.
    pub fn failed_filter(&self, filters: &Filters) -> Option<String> {
        let info = &self.record.info;
        if let Some(version) = filters.splayd_version.as_ref().filter(|version| **version != info.version) {
            return Some(format!("are not of version {version}"));
        }
        let labels = self.labels();
        let lacks = |wanted: &&String| match wanted.split_once('=') {
            Some((name, value)) => labels.get(name).is_none_or(|own| own != value),
            None => !labels.contains_key(*wanted),
        };
        if let Some(label) = filters.labels.iter().find(lacks) {
            return Some(format!("lack the label {label}"));
        }
        let named = |mask: &String| matches(mask, self.address()) || matches(mask, &info.name);
        if !filters.hosts.is_empty() && !filters.hosts.iter().any(named) {
            return Some(format!("are not at {}", filters.hosts.join(" or ")));
        }
        if !filters.countries.is_empty()
            && !filters.countries.iter().any(|place| is_in_region(&info.country, place))
        {
            return Some(format!("are not in {}", filters.countries.join(" or ")));
        }
        if let Some(near) = &filters.near
            && info.place.is_none_or(|place| kilometres(place, near) > near.distance)
        {
            let Near { latitude, longitude, distance } = near;
            return Some(format!("are not known to be within {distance} km of {latitude} {longitude}"));
        }
        if let Some(least) = filters.min_free_memory_bytes
            && self.status.as_ref().is_some_and(|(_, status)| (1..least).contains(&status.memory_bytes))
        {
            return Some(format!("have under {} of memory", bytes(least)));
        }
        None
    }

    /// Returns the first filter that the splayd currently fails. A splayd without a status message fails them.
    pub fn failed_changing_filter(&self, filters: &Filters) -> Option<String> {
        let status = self.status.as_ref().map(|(_, status)| status);
        let under = |least: u64, has: fn(&Status) -> u64| status.is_none_or(|status| has(status) < least);
        if let Some(least) = filters.min_free_memory_bytes
            && under(least, |status| status.free_memory_bytes)
        {
            return Some(format!("have under {} free", bytes(least)));
        }
        if let Some(most) = filters.max_load
            && status.is_none_or(|status| status.load_milli.1 as f64 / 1000.0 > most)
        {
            return Some(format!("have a load above {most}"));
        }
        if let Some(least) = filters.min_uptime
            && status.is_none_or(|status| (status.uptime_seconds as f64) < least)
        {
            return Some(format!("have been up for under {least} s"));
        }
        None
    }
}

fn bytes(amount: u64) -> String {
    match amount {
        amount if amount >= 1 << 30 && amount.is_multiple_of(1 << 30) => format!("{} GB", amount >> 30),
        amount if amount >= 1 << 20 => format!("{} MB", amount >> 20),
        amount => format!("{amount} bytes"),
    }
}

/// Matches a text against a mask, in which `*` stands for any text. Ignores case.
pub fn matches(mask: &str, text: &str) -> bool {
    let (mask, text) = (mask.to_lowercase(), text.to_lowercase());
    let mut parts = mask.split('*');
    let Some(mut rest) = text.strip_prefix(parts.next().unwrap_or("")) else { return false };
    let mut parts: Vec<&str> = parts.collect();
    let Some(last) = parts.pop() else { return rest.is_empty() };
    for part in parts {
        match rest.find(part) {
            Some(at) => rest = &rest[at + part.len()..],
            None => return false,
        }
    }
    rest.ends_with(last)
}

/// Distance on a sphere between a place, in millionths of a degree, and the centre of `near`.
fn kilometres(place: (i64, i64), near: &Near) -> f64 {
    let radians = |degrees: f64| degrees.to_radians();
    let (latitude, longitude) = (radians(place.0 as f64 / 1e6), radians(place.1 as f64 / 1e6));
    let (north, east) = (radians(near.latitude), radians(near.longitude));
    let half = |angle: f64| (angle / 2.0).sin().powi(2);
    let a = half(latitude - north) + latitude.cos() * north.cos() * half(longitude - east);
    /// Mean radius of the earth.
    const RADIUS: f64 = 6371.0;
    2.0 * RADIUS * a.sqrt().min(1.0).asin()
}

/// True if a two-letter country code equals `place` or belongs to that continent.
fn is_in_region(country: &str, place: &str) -> bool {
    let countries = match place.to_lowercase().as_str() {
        "africa" => AFRICA,
        "antarctica" => "aq bv gs hm tf",
        "asia" => ASIA,
        "europe" => EUROPE,
        "north america" | "north_america" | "north-america" => NORTH_AMERICA,
        "oceania" => OCEANIA,
        "south america" | "south_america" | "south-america" => "ar bo br cl co ec fk gf gy pe py sr uy ve",
        code => return country.eq_ignore_ascii_case(code),
    };
    countries.split(' ').any(|code| country.eq_ignore_ascii_case(code))
}

// Continents of the United Nations (M49). A country on two continents counts to the one where most
// people live.
const AFRICA: &str = "ao bf bi bj bw cd cf cg ci cm cv dj dz eg eh er et ga gh gm gn gq gw io ke km lr ls ly ma mg ml mr \
     mu mw mz na ne ng re rw sc sd sh sl sn so ss st sz td tg tn tz ug yt za zm zw";
const ASIA: &str = "ae af am az bd bh bn bt cn cy ge hk id il in iq ir jo jp kg kh kp kr kw kz la lb lk mm mn mo mv my \
     np om ph pk ps qa sa sg sy th tj tl tm tr tw uz vn ye";
const EUROPE: &str = "ad al at ax ba be bg by ch cz de dk ee es fi fo fr gb gg gi gr hr hu ie im is it je li lt lu lv \
     mc md me mk mt nl no pl pt ro rs ru se si sj sk sm ua va xk";
const NORTH_AMERICA: &str = "ag ai aw bb bl bm bq bs bz ca cr cu cw dm do gd gl gp gt hn ht jm kn ky lc mf mq ms mx ni pa pm \
     pr sv sx tc tt us vc vg vi";
const OCEANIA: &str = "as au cc ck cx fj fm gu ki mh mp nc nf nr nu nz pf pg pn pw sb tk to tv um vu wf ws";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn masks() {
        for (mask, text, fits) in [
            ("*", "", true),
            ("10.0.*", "10.0.3.4", true),
            ("10.0.*", "10.1.3.4", false),
            ("*.ch", "node.unine.CH", true),
            ("a*b*c", "a-bb-c", true),
            ("a*b*c", "a-c-b", false),
            ("abc", "abcd", false),
            ("a*a", "a", false),
        ] {
            assert_eq!(matches(mask, text), fits, "{mask} {text}");
        }
    }

    #[test]
    fn seat_index() {
        let near = Near { latitude: 46.9931, longitude: 6.93, distance: 0.0 };
        // Neuchâtel to Paris and to Sydney.
        assert!((kilometres((48_856_600, 2_352_200), &near) - 400.0).abs() < 10.0);
        assert!((kilometres((-33_868_800, 151_209_300), &near) - 16_700.0).abs() < 100.0);
        assert!(
            is_in_region("CH", "europe")
                && is_in_region("ch", "CH")
                && !is_in_region("ch", "asia")
                && !is_in_region("", "europe")
        );
    }
}
