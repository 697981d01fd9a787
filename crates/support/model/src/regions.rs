//! The regions of the generated topology `regions`, and the round trips between them.

/// Regions to which instances are assigned in turn: name, longitude, latitude.
pub const REGIONS: [(&str, f64, f64); 8] = [
    ("us-east", -77.5, 39.0),
    ("us-west", -121.3, 45.8),
    ("eu-west", -6.3, 53.3),
    ("eu-central", 8.7, 50.1),
    ("ap-southeast", 103.8, 1.35),
    ("ap-northeast", 139.7, 35.7),
    ("ap-sydney", 151.2, -33.9),
    ("sa-east", -46.6, -23.5),
];

/// Round trips in milliseconds between [`REGIONS`], below the diagonal. They have the size of measured ones
/// between the data centres of public clouds, rounded, and lowered by at most 12 % where a detour over a
/// third region would have been faster.
const RTT_MS: [&[u32]; 8] = [
    &[],
    &[66],
    &[68, 118],
    &[90, 142, 25],
    &[214, 162, 174, 156],
    &[146, 97, 202, 225, 69],
    &[198, 139, 256, 248, 92, 104],
    &[114, 176, 178, 203, 325, 256, 312],
];

/// Round trip between two of the [`REGIONS`] in milliseconds; 0 within a region.
pub fn region_rtt_ms(a: usize, b: usize) -> u32 {
    match a.cmp(&b) {
        std::cmp::Ordering::Greater => RTT_MS[a][b],
        std::cmp::Ordering::Less => RTT_MS[b][a],
        std::cmp::Ordering::Equal => 0,
    }
}
