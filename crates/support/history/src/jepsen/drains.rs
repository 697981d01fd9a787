//! Replaces each `drain` of a queue with its dequeues: one for each element, and a last one that finds the queue empty.
//!
//! They happened one after another, but the file doesn't say when. That makes no difference if nothing else happened during the
//! drain. Otherwise they all have to span the whole drain, which loses their order, so this file checks that order itself.

use rustc_hash::FxHashMap;

use super::calls::Call;
use super::operations::Request;
use crate::Value;

struct Queue<'a> {
    /// The call that may have enqueued each value; `None` if there are several.
    enqueuers: FxHashMap<Value, Option<&'a Call<'a>>>,
    /// The number of elements that may have been enqueued, and that nobody is known to have dequeued.
    remaining: isize,
}

pub(super) fn expand_drains<'a>(requests: Vec<Request<'a>>, initial: &[Value]) -> Vec<Request<'a>> {
    let mut queues: FxHashMap<Option<Value>, Queue<'a>> = FxHashMap::default();
    for request in requests.iter().filter(|request| !request.call.has_failed()) {
        let queue = queues.entry(request.object.clone()).or_insert_with(|| Queue {
            enqueuers: initial.iter().map(|value| (value.clone(), None)).collect(),
            remaining: initial.len() as isize,
        });
        if let [value] = &request.arguments[..] {
            queue
                .enqueuers
                .entry(value.clone())
                .and_modify(|call| *call = None)
                .or_insert(Some(request.call));
            queue.remaining += 1;
        } else if request.call.success().is_some() {
            queue.remaining -= request.results.iter().filter(|value| !value.is_empty()).count() as isize;
        }
    }
    let mut expanded = Vec::new();
    for mut request in requests {
        if request.name != "drain" {
            expanded.push(request);
            continue;
        }
        if request.call.has_failed() {
            continue;
        }
        request.name = "dequeue";
        let queue = queues.get_mut(&request.object).expect("it was added above");
        let elements = std::mem::take(&mut request.results);
        let Some(success) = request.call.success() else {
            // These dequeues can take effect at any later time, so the first such drain stands for all the others.
            expanded.extend((0..std::mem::take(&mut queue.remaining)).map(|_| request.clone()));
            continue;
        };
        let is_alone = request.call.ended == request.call.began + 2;
        let overtaken = if success.has_set { None } else { queue.first_overtaken(&elements) };
        for position in 0..=elements.len() {
            let mut dequeue =
                Request { results: elements.get(position).cloned().into_iter().collect(), ..request.clone() };
            let is_ordered = !success.has_set || position == elements.len();
            if is_alone && is_ordered || Some(position) == overtaken {
                dequeue.began = (request.call.ended, 2 * position + 1);
                dequeue.ended = (request.call.ended, 2 * position + 2);
            }
            expanded.push(dequeue);
        }
    }
    expanded
}

impl Queue<'_> {
    /// An element that was already in the queue when one that precedes it in the drain was enqueued. That's a violation whenever
    /// its dequeue happened, so putting it last accuses no correct queue.
    fn first_overtaken(&self, elements: &[Value]) -> Option<usize> {
        let mut latest_begin = 0;
        for (position, element) in elements.iter().enumerate() {
            let Some(Some(call)) = self.enqueuers.get(element) else { continue };
            if call.success().is_some() && call.ended < latest_begin {
                return Some(position);
            }
            latest_begin = latest_begin.max(call.began);
        }
        None
    }
}
