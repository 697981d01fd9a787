//! Parts of long lists. A request without parameters gets the whole list.

use axum::Json;
use axum::http::HeaderValue;
use axum::http::header::LINK;
use axum::response::{IntoResponse, Response};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::{Deserialize, Serialize};
use splay_protocol::api::ErrorCode;

use super::{ApiError, ApiResult};

/// Greatest part of a list.
const MAX_LIMIT: usize = 100_000;

/// Parameters of a list in a fixed order.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PageParams {
    /// Most elements of the answer.
    limit: Option<usize>,
    /// Identifier of the last element of the page before.
    after: Option<String>,
}

/// A part of a list. The response header `Link` has the address of the next part, if there is one.
#[derive(Debug)]
pub struct Page<T> {
    pub items: Vec<T>,
    /// Query of the next part.
    pub next: Option<String>,
}

impl PageParams {
    /// Returns the part of the list that the request asks for. `id` identifies an element.
    pub fn cut<T>(self, mut items: Vec<T>, id: impl Fn(&T) -> String) -> ApiResult<Page<T>> {
        if let Some(after) = &self.after {
            let last = items.iter().position(|item| id(item) == *after);
            let last = last.ok_or_else(|| missing("after", after))?;
            items.drain(..=last);
        }
        if self.limit.is_some_and(|limit| !(1..=MAX_LIMIT).contains(&limit)) {
            return Err(ApiError::bad(format!("query: limit: must be from 1 to {MAX_LIMIT}")));
        }
        let limit = self.limit.unwrap_or(usize::MAX);
        let more = items.len() > limit;
        items.truncate(limit);
        let last = items.last().filter(|_| more);
        let next = last.map(|last| format!("limit={limit}&after={}", escape(&id(last))));
        Ok(Page { items, next })
    }
}

impl<T> Page<T> {
    /// The last elements of a list whose pages lead to the past. `items` has one more than wanted if there is one.
    pub fn of_latest(mut items: Vec<T>, limit: usize, id: impl Fn(&T) -> &str) -> Page<T> {
        let more = items.len() > limit;
        items.drain(..items.len().saturating_sub(limit));
        let first = items.first().filter(|_| more);
        let next = first.map(|first| format!("limit={limit}&before={}", escape(id(first))));
        Page { items, next }
    }
}

/// A part cannot begin at an element that is gone.
pub fn missing(parameter: &str, id: &str) -> ApiError {
    ApiError::new(ErrorCode::NotFound, format!("query: {parameter}: there is no `{id}`"))
}

/// Everything but the unreserved characters of RFC 3986.
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// Escapes a text for a query.
pub fn escape(text: &str) -> String {
    utf8_percent_encode(text, RESERVED).to_string()
}

impl<T: Serialize> IntoResponse for Page<T> {
    fn into_response(self) -> Response {
        let mut response = Json(self.items).into_response();
        // RFC 8288: a relative address belongs to that of the request.
        let link = self.next.and_then(|next| HeaderValue::try_from(format!("<?{next}>; rel=\"next\"")).ok());
        if let Some(link) = link {
            response.headers_mut().insert(LINK, link);
        }
        response
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_join_to_the_whole_list() {
        let all: Vec<String> = (0..10).map(|number| format!("a/{number} b")).collect();
        let cut = |limit, after: Option<&str>| {
            PageParams { limit, after: after.map(str::to_owned) }.cut(all.clone(), Clone::clone)
        };
        let whole = cut(None, None).unwrap();
        assert_eq!((whole.items, whole.next), (all.clone(), None));
        let (mut joined, mut after) = (Vec::new(), None);
        loop {
            let page = cut(Some(3), after.as_deref()).unwrap();
            joined.extend(page.items.clone());
            after = page.items.last().cloned();
            let Some(next) = page.next else { break };
            assert_eq!(next, format!("limit=3&after={}", escape(after.as_ref().unwrap())));
        }
        assert_eq!(joined, all);
        assert!(cut(Some(0), None).is_err() && cut(None, Some("a/10 b")).is_err());
        assert_eq!(escape("a/1 b"), "a%2F1%20b");
    }
}
