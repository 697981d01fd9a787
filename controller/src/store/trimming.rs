//! Bounds the tables that grow with use and belong to no job.

use sqlx::Row as _;

use super::{Result, Store};
use crate::state::Micros;

/// Changes of state that the store keeps of each splayd.
pub const MAX_AVAILABILITY_CHANGES: u32 = 10_000;

impl Store {
    /// Ends the oldest logins of a user who has more than `most`.
    pub async fn trim_logins(&self, user: &str, most: u32) -> Result<()> {
        let text = "DELETE FROM tokens WHERE user_name = $1 AND kind = 'session' AND created_us <= \
                    (SELECT created_us FROM tokens WHERE user_name = $1 AND kind = 'session' \
                    ORDER BY created_us DESC LIMIT 1 OFFSET $2)";
        self.change(sqlx::query(text).bind(user.to_owned()).bind(i64::from(most))).await.map(drop)
    }

    /// Removes the oldest entries of a user who has more than `most` in the audit log.
    pub async fn trim_audit(&self, user: &str, most: u32) -> Result<()> {
        let text = "DELETE FROM audit WHERE user_name = $1 AND at_us <= \
                    (SELECT at_us FROM audit WHERE user_name = $1 ORDER BY at_us DESC LIMIT 1 OFFSET $2)";
        self.change(sqlx::query(text).bind(user.to_owned()).bind(i64::from(most))).await.map(drop)
    }

    /// Removes the join tokens that have expired before this time.
    pub async fn trim_join_tokens(&self, before: Micros) -> Result<()> {
        self.change(sqlx::query("DELETE FROM join_tokens WHERE expires_us < $1").bind(before as i64))
            .await
            .map(drop)
    }

    /// Removes the oldest changes of state of each splayd that has too many.
    pub async fn trim_availability(&self) -> Result<()> {
        let most = i64::from(MAX_AVAILABILITY_CHANGES);
        let query = sqlx::query("SELECT splayd FROM splayd_states GROUP BY splayd HAVING COUNT(*) > $1");
        for row in query.bind(most).fetch_all(&self.read).await? {
            let text = "DELETE FROM splayd_states WHERE splayd = $1 AND at_us <= \
                        (SELECT at_us FROM splayd_states WHERE splayd = $1 ORDER BY at_us DESC LIMIT 1 OFFSET $2)";
            self.change(sqlx::query(text).bind(row.try_get::<String, _>(0)?).bind(most)).await?;
        }
        Ok(())
    }
}
