//! Areas that nodes and labels cover, in a grid: a question looks at near areas only.

use std::collections::HashMap;

/// Side of a cell, about the length of a label.
const CELL: f64 = 60.0;

/// Left, top, right and bottom.
pub type Area = [f64; 4];

#[derive(Default)]
pub struct Space {
    cells: HashMap<(i64, i64), Vec<Area>>,
}

fn cells(area: &Area) -> impl Iterator<Item = (i64, i64)> + use<> {
    let [left, top, right, bottom] = area.map(|side| (side / CELL).floor() as i64);
    (left..=right).flat_map(move |x| (top..=bottom).map(move |y| (x, y)))
}

impl Space {
    pub fn take(&mut self, area: Area) {
        for cell in cells(&area) {
            self.cells.entry(cell).or_default().push(area);
        }
    }

    pub fn is_free(&self, area: &Area) -> bool {
        let apart = |other: &Area| {
            area[2] <= other[0] || other[2] <= area[0] || area[3] <= other[1] || other[3] <= area[1]
        };
        cells(area).all(|cell| self.cells.get(&cell).is_none_or(|taken| taken.iter().all(apart)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn areas_are_found_across_cells() {
        let mut space = Space::default();
        space.take([50.0, 10.0, 130.0, 20.0]);
        assert!(!space.is_free(&[125.0, 15.0, 140.0, 70.0]) && !space.is_free(&[70.0, 0.0, 71.0, 11.0]));
        assert!(space.is_free(&[130.0, 10.0, 140.0, 20.0]) && space.is_free(&[50.0, 20.0, 130.0, 30.0]));
    }
}
