//! Compares draws with the CDFs of `statrs`, which shares no code with ours.

use statrs::distribution::{
    ContinuousCDF, DiscreteCDF, Exp, LogNormal, Normal, Pareto, Poisson, Uniform, Weibull,
};

use super::{Distribution, Lengths};
use crate::seed::SplitMix64;

pub(crate) type Cdf = Box<dyn Fn(f64) -> f64>;

fn cdf<E: std::fmt::Debug>(reference: Result<impl ContinuousCDF<f64, f64> + 'static, E>) -> Cdf {
    let reference = reference.unwrap();
    Box::new(move |x| reference.cdf(x))
}

/// A distribution of each family, with its exact CDF.
pub(crate) fn lengths() -> Vec<(&'static str, Cdf)> {
    let (lomax, heavy) = (cdf(Pareto::new(200.0, 3.0)), cdf(Pareto::new(20.0, 0.8)));
    let table = |x: f64| if x < 60.0 { x / 120.0 } else { (0.5 + (x - 60.0) / 1080.0).min(1.0) };
    vec![
        ("exponential(mean 100s)", cdf(Exp::new(0.01))),
        ("weibull(shape 0.5, scale 1m)", cdf(Weibull::new(0.5, 60.0))),
        ("weibull(shape 3, scale 100s)", cdf(Weibull::new(3.0, 100.0))),
        ("lognormal(mu 4, sigma 1.2, unit 1s)", cdf(LogNormal::new(4.0, 1.2))),
        ("pareto(shape 2.5, scale 1m)", cdf(Pareto::new(60.0, 2.5))),
        ("lomax(shape 3, scale 200s)", Box::new(move |x| lomax(x + 200.0))),
        ("pareto(shape 0.8, scale 20s, cap 10m)", Box::new(move |x| if x < 600.0 { heavy(x) } else { 1.0 })),
        ("quantiles(50% 1m, 100% 10m)", Box::new(table)),
        ("uniform(min 20s, max 3m)", cdf(Uniform::new(20.0, 180.0))),
        ("normal(100s, 20s)", cdf(Normal::new(100.0, 20.0))),
    ]
}

/// The Kolmogorov–Smirnov test at a level of 0.01%. `step` is less than the distance between two jumps of the CDF.
pub(crate) fn assert_fits(mut values: Vec<f64>, cdf: impl Fn(f64) -> f64, step: f64, what: &str) {
    values.sort_by(f64::total_cmp);
    let count = values.len() as f64;
    assert!(count >= 1000.0, "{what}: only {count} values");
    let mut distance = 0.0_f64;
    for (index, value) in values.into_iter().enumerate() {
        let (below, above) = (index as f64 / count, (index + 1) as f64 / count);
        distance = distance.max(above - cdf(value + step)).max(cdf(value - step) - below);
    }
    assert!(distance * count.sqrt() < 2.23, "{what}: a distance of {distance} for {count} values");
}

/// The integral of the survival function, by the midpoint rule with steps that grow.
pub(crate) fn limited_mean(cdf: &Cdf, limit: f64) -> f64 {
    let edge = |step: u32| limit * (f64::from(step) / 4000.0).powi(4);
    (0..4000)
        .map(|step| (edge(step + 1) - edge(step)) * (1.0 - cdf((edge(step) + edge(step + 1)) / 2.0)))
        .sum()
}

fn draws(text: &str) -> Vec<f64> {
    let (distribution, mut numbers) = (text.parse::<Distribution>().unwrap(), SplitMix64::new(1));
    (0..20_000).map(|_| distribution.quantile(numbers.unit())).collect()
}

#[test]
fn draws_follow_the_exact_cdf() {
    for (text, cdf) in lengths().into_iter().chain([("normal(mean -3, sd 2)", cdf(Normal::new(-3.0, 2.0)))]) {
        assert_fits(draws(text), cdf, 1e-9, text);
    }
    for mean in [0.01, 3.5, 150.0, 5000.0] {
        let (text, reference) = (format!("poisson(mean {mean})"), Poisson::new(mean).unwrap());
        let table: Vec<f64> = (0..6000).map(|count| reference.cdf(count)).collect();
        assert_fits(draws(&text), |x| if x < 0.0 { 0.0 } else { table[x as usize] }, 0.5, &text);
    }
}

#[test]
fn means_and_remaining_times_equal_the_integrals() {
    for (text, cdf) in lengths() {
        let lengths: Lengths = text.parse().unwrap();
        let mean = limited_mean(&cdf, if text.contains("cap") { 600.0 } else { 1e6 });
        assert!((lengths.mean() / mean - 1.0).abs() < 1e-4, "{text}: {} and {mean}", lengths.mean());
        for share in [0.0, 0.001, 0.3, 0.5, 0.9, 0.999] {
            let time = lengths.remaining(share, 1e9).unwrap();
            assert!((limited_mean(&cdf, time) / mean - share).abs() < 1e-4, "{text}: {share} at {time}");
            assert_eq!(lengths.remaining(share, time * 0.99 - 1e-9), None);
        }
    }
}

#[test]
fn a_given_mean_or_median_is_the_resulting_one() {
    let shapes = ["weibull(shape 0.34, ", "lognormal(sigma 2, ", "pareto(shape 1.01, ", "lomax(shape=3,"];
    for start in shapes.into_iter().chain(["Exponential ("]) {
        let with = |key| format!("{start}{key} 1h30m)").parse::<Lengths>().unwrap();
        assert!((with("mean").mean() - 5400.0).abs() < 1e-6, "{start}");
        assert!((with("median").quantile(0.5) - 5400.0).abs() < 1e-6, "{start}");
    }
    let both: Lengths = "log-normal(mean 3 hours, median 1h)".parse().unwrap();
    assert!((both.mean() - 10_800.0).abs() < 1e-6 && (both.quantile(0.5) - 3600.0).abs() < 1e-6);
    // A variance of e - 1 times the squared mean makes sigma 1.
    assert_fits(draws("lognormal(mean 1, sd 1.310832)"), cdf(LogNormal::new(-0.5, 1.0)), 1e-9, "sd");
}

#[test]
fn extreme_parameters_give_finite_values() {
    for text in [
        "weibull(shape 0.06, median 1s)",
        "weibull(shape 1000, mean 1d)",
        "lognormal(sigma 15, median 1s)",
        "pareto(shape 0.06, scale 1s, cap 1000d)",
        "lomax(shape 1, scale 1s, cap 1d)",
        "pareto(shape 2, scale 1h, cap 1m)",
        "quantiles(0% 1m, 100% 1m)",
    ] {
        let lengths: Lengths = text.parse().unwrap();
        for share in [0.0, 1e-9, 0.5, 1.0 - f64::EPSILON] {
            let (drawn, left) = (lengths.quantile(share), lengths.remaining(share, 1e9));
            assert!((0.0..f64::MAX).contains(&drawn), "{text}: {drawn}");
            assert!(left.is_none_or(|left| (0.0..=1e9).contains(&left)), "{text}: {left:?}");
        }
    }
}

#[test]
fn mistakes_are_named() {
    for (text, expected) in [
        ("weibull", "is not a distribution"),
        ("gamma(shape 2)", "none of the distributions exponential, weibull"),
        ("exponential()", "takes `mean` or `median`"),
        ("exponential(1h, 2h)", "takes `mean` or `median`"),
        ("weibull(0.5, 1h)", "name before its value"),
        ("normal(mean 1h, 1m)", "name before its value"),
        ("lognormal(1h, 0.5)", "as in `lognormal(median 1h, sigma 0.5)`"),
        ("uniform(2h, 1h)", "ends before it begins"),
        ("uniform(1, 2)", "`min 1` needs a unit"),
        ("exponential(mean 60)", "`mean 60` needs a unit"),
        ("exponential(mean 0s)", "more than 0"),
        ("exponential(mean 1us)", "at least 1ms"),
        ("exponential(mean soon)", "neither a number nor a time"),
        ("exponential(mean 1h, median 1h)", "`median 1h` doesn't belong here"),
        ("weibull(mean 1h)", "takes `shape`"),
        ("weibull(shape 1h, mean 1h)", "without a unit"),
        ("weibull(shape 0, mean 1h)", "between 0.06 and 1000"),
        ("pareto(shape 1, scale 1m)", "add a cap"),
        ("lomax(shape 0.5, median 1m)", "add a cap"),
        ("pareto(shape 0.9, mean 1h, cap 1d)", "the mean is infinite"),
        ("lognormal(mu 3, sigma 1)", "add its unit"),
        ("lognormal(mu 3000, sigma 1, unit 1s)", "too far from 0"),
        ("lognormal(mean 1h, median 2h)", "greater than the median"),
        ("quantiles(50% 2h, 80% 8h)", "must end with the greatest value"),
        ("quantiles(50% 2h, 100% 1h)", "`100% 1h` is out of order"),
        ("poisson(mean 4)", "can't describe lengths"),
    ] {
        let error = text.parse::<Lengths>().unwrap_err();
        assert!(error.contains(expected), "{text}: {error}");
    }
}

#[test]
fn the_usual_parameters_need_no_names() {
    for (short, named) in [
        ("uniform(-1,2)", "uniform(max 2, min -1)"),
        ("normal(0,1)", "normal(mean 0, sd 1)"),
        ("poisson(4)", "poisson(mean 4)"),
        ("exponential(50 ms, cap 1s)", "exponential(mean 50ms, cap 1s)"),
        ("lognormal(40ms,10ms)", "lognormal(mean 40ms, sd 10ms)"),
        ("pareto(20ms,3)", "pareto(shape 3, scale 20ms)"),
    ] {
        assert!(draws(short) == draws(named), "{short}");
    }
    for text in ["exponential(2)", "pareto(2,3)", "lognormal(1,0.5)"] {
        assert!(text.parse::<Distribution>().unwrap_err().contains("is ambiguous"), "{text}");
    }
}

#[test]
fn a_negative_length_counts_as_zero() {
    let lengths: Lengths = "normal(mean 1s, sd 2s)".parse().unwrap();
    let mean = limited_mean(&cdf(Normal::new(1.0, 2.0)), 100.0);
    assert!((lengths.mean() / mean - 1.0).abs() < 1e-4, "{} and {mean}", lengths.mean());
    assert_eq!(lengths.quantile(0.1), 0.0);
}

#[test]
fn a_capital_m_is_neither_a_million_nor_a_minute() {
    for text in ["exponential(mean 1M)", "normal(mean 5, sd 2 M)", "quantiles(100% 1.5M)"] {
        assert!(text.parse::<Distribution>().unwrap_err().contains("M` is ambiguous"), "{text}");
    }
    assert!("exponential(mean 1m)".parse::<Distribution>().is_ok());
}
