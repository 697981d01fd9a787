//! The latest view of each instance of a job.

use std::collections::BTreeMap;

use splay_model::view::View;
use splay_protocol::session::InstanceView;
use sqlx::Row as _;
use sqlx::any::AnyRow;

use super::pool::Connection;
use super::rows::{Value, upsert};
use super::{Result, Store, number, text};
use crate::state::Micros;

impl Store {
    /// Returns the latest view of each instance, by position, with its time.
    pub async fn views(&self, job: &str) -> Result<BTreeMap<u32, (Micros, View)>> {
        let query =
            sqlx::query("SELECT position, at_us, data FROM views WHERE job = $1").bind(job.to_owned());
        let row = |row: &AnyRow| {
            let (position, at) = (row.try_get::<i64, _>(0)? as u32, row.try_get::<i64, _>(1)? as Micros);
            // Instances can send anything.
            let view = serde_json::from_str(row.try_get(2)?).ok();
            Ok(view.map(|view| (position, (at, view))))
        };
        query.fetch_all(&self.read).await?.iter().filter_map(|found| row(found).transpose()).collect()
    }
}

/// Replaces earlier views of the same instances.
pub(super) async fn replace(
    connection: &mut Connection,
    views: &[(String, Vec<InstanceView>)],
) -> Result<()> {
    let mut rows: BTreeMap<(&str, u32), Vec<Value>> = BTreeMap::new();
    for (job, shown) in views.iter().flat_map(|(job, views)| views.iter().map(move |shown| (job, shown))) {
        let data = String::from_utf8_lossy(&shown.view);
        let row = vec![text(job), number(shown.position.into()), number(shown.at_us), text(&data)];
        rows.insert((job, shown.position), row);
    }
    let columns = ["job", "position", "at_us", "data"];
    upsert(connection, "views", &columns, 2, rows.into_values().collect()).await
}
