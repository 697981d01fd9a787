//! The forces with which all nodes of a large graph push one node away: exact for near nodes, and those of whole groups for
//! far ones (Barnes and Hut, 1986).

/// A group counts as one node if it is this much smaller than its distance.
const FAR: f64 = 0.7;

/// Most nodes in a group that is not divided further.
const SMALLEST: usize = 8;

/// A group of nodes that are near each other.
pub struct Cluster {
    /// Centre and number of the nodes.
    centre: (f64, f64),
    count: f64,
    /// Longer side of the area that they cover.
    size: f64,
    parts: Parts,
}

enum Parts {
    Halves(Box<[Cluster; 2]>),
    Nodes(Vec<(f64, f64)>),
}

impl Cluster {
    /// Groups all nodes; `None`: there are none.
    pub fn all(places: &[(f64, f64)]) -> Option<Cluster> {
        (!places.is_empty()).then(|| Cluster::of(&mut places.to_vec()))
    }

    fn of(places: &mut [(f64, f64)]) -> Cluster {
        let count = places.len() as f64;
        let sum = places.iter().fold((0.0, 0.0), |sum, place| (sum.0 + place.0, sum.1 + place.1));
        let extent = |axis: fn(&(f64, f64)) -> f64| {
            let values = places.iter().map(axis);
            values.clone().fold(f64::MIN, f64::max) - values.fold(f64::MAX, f64::min)
        };
        let (width, height) = (extent(|place| place.0), extent(|place| place.1));
        let parts = if places.len() <= SMALLEST {
            Parts::Nodes(places.to_vec())
        } else {
            let middle = places.len() / 2;
            places.select_nth_unstable_by(middle, |a, b| {
                if width > height { a.0.total_cmp(&b.0) } else { a.1.total_cmp(&b.1) }
            });
            let (low, high) = places.split_at_mut(middle);
            Parts::Halves(Box::new([Cluster::of(low), Cluster::of(high)]))
        };
        Cluster { centre: (sum.0 / count, sum.1 / count), count, size: width.max(height), parts }
    }

    /// The force on a node at this place. Each other node pushes with one part of its distance.
    pub fn push(&self, place: (f64, f64)) -> (f64, f64) {
        let (dx, dy) = (place.0 - self.centre.0, place.1 - self.centre.1);
        let square = dx * dx + dy * dy;
        if self.size * self.size < FAR * FAR * square {
            return (dx * self.count / square, dy * self.count / square);
        }
        let sum = |sum: (f64, f64), push: (f64, f64)| (sum.0 + push.0, sum.1 + push.1);
        match &self.parts {
            Parts::Halves(halves) => halves.iter().map(|half| half.push(place)).fold((0.0, 0.0), sum),
            Parts::Nodes(nodes) => {
                let push = |node: &(f64, f64)| {
                    let (dx, dy) = (place.0 - node.0, place.1 - node.1);
                    let square = dx * dx + dy * dy;
                    // The node itself, or another at the same place, which links will separate.
                    if square < 1e-6 { (0.0, 0.0) } else { (dx / square, dy / square) }
                };
                nodes.iter().map(push).fold((0.0, 0.0), sum)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn groups_push_like_their_nodes() {
        let places: Vec<(f64, f64)> = (0..2000)
            .map(|n| {
                let (angle, radius) = (f64::from(n) * 2.4, f64::from(n).sqrt());
                (radius * angle.cos(), radius * angle.sin() * 3.0)
            })
            .collect();
        let clusters = Cluster::all(&places).unwrap();
        for &(x, y) in places.iter().step_by(97) {
            let exact = places.iter().fold((0.0, 0.0), |sum: (f64, f64), other| {
                let (dx, dy) = (x - other.0, y - other.1);
                let square = dx * dx + dy * dy;
                if square < 1e-6 { sum } else { (sum.0 + dx / square, sum.1 + dy / square) }
            });
            let push = clusters.push((x, y));
            let difference = (push.0 - exact.0).hypot(push.1 - exact.1);
            // The forces of 2,000 nodes around the middle cancel out, so the error is compared with those of all.
            assert!(difference < 2.0, "{push:?} {exact:?}");
        }
    }
}
