//! The area between the axes of a panel: maps values to pixels, and cuts lines at its edges.

use crate::axis::Scale;
use crate::picture::Pixel;

/// Rounding must not cut a line that lies on an edge; in pixels.
const EDGE_TOLERANCE: f64 = 0.5;

/// A corner that is nearer than this to the one before it changes no picture; in pixels.
const RESOLUTION: f64 = 0.25;

/// The inside of a panel's axes, in pixels.
#[derive(Clone, Copy)]
pub struct Frame {
    pub left: f64,
    pub top: f64,
    pub right: f64,
    pub bottom: f64,
    pub x: Scale,
    pub y: Scale,
}

impl Frame {
    /// The column of a value. A value that a logarithmic axis lacks, such as 0, is at the left edge.
    pub fn pixel_x(&self, x: f64) -> f64 {
        self.left + self.x.position(x).unwrap_or_default() * (self.right - self.left)
    }

    /// The row of a value. A value that a logarithmic axis lacks is at the lower edge, and an infinite one at the upper edge.
    pub fn pixel_y(&self, y: f64) -> f64 {
        if y == f64::INFINITY {
            return self.top;
        }
        self.bottom - self.y.position(y).unwrap_or_default() * (self.bottom - self.top)
    }

    /// The pixel of a point, which can be outside. `None`: a logarithmic axis lacks it.
    pub fn pixel(&self, x: f64, y: f64) -> Option<Pixel> {
        self.x.position(x).and(self.y.position(y)).map(|_| (self.pixel_x(x), self.pixel_y(y)))
    }

    pub fn contains(&self, pixel: Pixel) -> bool {
        self.clip(pixel, pixel).is_some()
    }

    /// The parts of a line that are inside, without invisible detail. `None` interrupts the line.
    pub fn visible_paths(&self, corners: &[Option<Pixel>]) -> Vec<Vec<Pixel>> {
        let mut paths: Vec<Vec<Pixel>> = Vec::new();
        let mut end = None;
        for pair in corners.windows(2) {
            let Some((from, to)) = pair[0].zip(pair[1]).and_then(|(from, to)| self.clip(from, to)) else {
                end = None;
                continue;
            };
            match paths.last_mut() {
                Some(path) if end.is_some_and(|end| distance(end, from) < RESOLUTION) => path.push(to),
                _ => paths.push(vec![from, to]),
            }
            end = Some(to);
        }
        for path in &mut paths {
            path.dedup_by(|next, kept| distance(*next, *kept) < RESOLUTION);
        }
        paths
    }

    /// The part of a segment that is inside (Liang and Barsky).
    fn clip(&self, from: Pixel, to: Pixel) -> Option<(Pixel, Pixel)> {
        let (dx, dy) = (to.0 - from.0, to.1 - from.1);
        let (mut begin, mut end) = (0.0_f64, 1.0_f64);
        for (change, room) in [
            (-dx, from.0 - self.left),
            (dx, self.right - from.0),
            (-dy, from.1 - self.top),
            (dy, self.bottom - from.1),
        ] {
            let room = room + EDGE_TOLERANCE;
            if change == 0.0 && room < 0.0 {
                return None;
            }
            match change {
                change if change < 0.0 => begin = begin.max(room / change),
                change if change > 0.0 => end = end.min(room / change),
                _ => {}
            }
        }
        let at = |fraction: f64| (from.0 + fraction * dx, from.1 + fraction * dy);
        (begin <= end).then(|| (at(begin), at(end)))
    }
}

pub fn distance(from: Pixel, to: Pixel) -> f64 {
    (to.0 - from.0).hypot(to.1 - from.1)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn frame() -> Frame {
        let scale = Scale::new([0.0].into_iter(), false, false, Some((0.0, 10.0)));
        Frame { left: 0.0, top: 0.0, right: 100.0, bottom: 100.0, x: scale, y: scale }
    }

    #[test]
    fn lines_end_at_the_frame() {
        let corners = [(50.0, 50.0), (250.0, 50.0), (250.0, 60.0), (50.0, 60.0)].map(Some);
        let paths = frame().visible_paths(&corners);
        assert_eq!(paths, [[(50.0, 50.0), (100.5, 50.0)], [(100.5, 60.0), (50.0, 60.0)]]);
    }

    #[test]
    fn a_dense_line_keeps_its_outlier() {
        let corner = |at: u32| Some((f64::from(at) / 1000.0, if at == 77_777 { 0.0 } else { 90.0 }));
        let paths = frame().visible_paths(&(0..100_000).map(corner).collect::<Vec<_>>());
        assert!(paths[0].len() < 410, "{}", paths[0].len());
        assert!(paths[0].iter().any(|corner| corner.1 == 0.0));
    }
}
