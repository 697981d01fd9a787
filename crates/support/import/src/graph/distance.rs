//! Distances: the lengths of edges in their units, and great circles between coordinates. Pure.

use splay_model::topology::Vertex;

use crate::table::cell::number;

/// Two thirds of the speed of light, in kilometres per millisecond.
pub(crate) const FIBRE_KM_PER_MS: f64 = 200.0;

const EARTH_RADIUS_KM: f64 = 6371.0;

/// Kilometres in a unit of length.
pub(super) fn unit_km(unit: &str) -> Option<f64> {
    Some(match unit.to_ascii_lowercase().as_str() {
        "km" | "kms" | "kilometer" | "kilometers" | "kilometre" | "kilometres" => 1.0,
        "m" | "meter" | "meters" | "metre" | "metres" => 1e-3,
        "mi" | "mile" | "miles" => 1.609_344,
        _ => return None,
    })
}

/// Parses `210.5` or `130 mi` as kilometres. `unit` is the unit that the attribute's name gives, in kilometres. Also returns
/// whether there is no unit at all, in which case the number is taken as kilometres.
pub(crate) fn length_km(text: &str, unit: Option<f64>) -> Result<(f64, bool), String> {
    let wrong = || format!("`{text}` is not a length such as 210 km, 800 m or 130 mi");
    let (digits, own_unit) = text.split_at(text.trim_end_matches(char::is_alphabetic).len());
    let unit = if own_unit.is_empty() { unit } else { Some(unit_km(own_unit).ok_or_else(wrong)?) };
    let length = number(digits.trim_end()).filter(|length| *length >= 0.0 && length.is_finite());
    Ok((length.ok_or_else(wrong)? * unit.unwrap_or(1.0), unit.is_none()))
}

type Location = Option<(f64, f64)>;

/// Places vertices without coordinates at the mean of their neighbours. Returns the number of these vertices too.
pub(super) fn locate(vertices: &[Vertex], ends: &[(u32, u32)]) -> (Vec<Location>, usize) {
    let mut located: Vec<Location> = vertices.iter().map(|vertex| vertex.at).collect();
    let guessed = located.iter().filter(|at| at.is_none()).count();
    if guessed == 0 || guessed == located.len() {
        return (located, guessed);
    }
    let mut neighbours = vec![Vec::new(); vertices.len()];
    for &(from, to) in ends {
        neighbours[from as usize].push(to);
        neighbours[to as usize].push(from);
    }
    let mean = |points: Vec<(f64, f64)>| {
        let count = points.len() as f64;
        let sum = points.iter().fold((0.0, 0.0), |sum, at| (sum.0 + at.0, sum.1 + at.1));
        (count > 0.0).then(|| (sum.0 / count, sum.1 / count))
    };
    let everywhere = mean(located.iter().flatten().copied().collect());
    // Each round places the vertices next to those of the round before.
    let mut next: Vec<usize> = (0..vertices.len()).filter(|&vertex| located[vertex].is_none()).collect();
    loop {
        let near =
            |vertex: usize| neighbours[vertex].iter().filter_map(|&other| located[other as usize]).collect();
        let placed: Vec<(usize, Location)> =
            next.iter().map(|&vertex| (vertex, mean(near(vertex)))).collect();
        placed.iter().for_each(|&(vertex, at)| located[vertex] = at);
        let left: Vec<usize> = next.iter().copied().filter(|&vertex| located[vertex].is_none()).collect();
        if left.len() == next.len() {
            left.iter().for_each(|&vertex| located[vertex] = everywhere);
            return (located, guessed);
        }
        next = left;
    }
}

/// Distance along the surface between two points (longitude, latitude) in degrees.
pub(super) fn great_circle_km(a: (f64, f64), b: (f64, f64)) -> f64 {
    let (longitude, latitude) = ((b.0 - a.0).to_radians(), (b.1 - a.1).to_radians());
    let (from, to) = (a.1.to_radians(), b.1.to_radians());
    let h = (latitude / 2.0).sin().powi(2) + from.cos() * to.cos() * (longitude / 2.0).sin().powi(2);
    2.0 * EARTH_RADIUS_KM * h.sqrt().min(1.0).asin()
}
