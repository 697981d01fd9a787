//! Measurements of availability as programs write them, and random ones.

use super::availability::{AvailabilityMeasurement, TraceSelection};
use splay_model::seed::SplitMix64;

fn trace(text: &str) -> Vec<String> {
    let measured = AvailabilityMeasurement::parse(text).unwrap_or_else(|error| panic!("{error}: {text}"));
    let trace = measured.trace(&TraceSelection::default()).unwrap();
    trace.to_string().lines().map(str::to_owned).collect()
}

/// Two sessions of `a`, from 0 to 60 and from 90 on, and one of `b`, from 30 to 100.
#[test]
fn programs_write_measurements_in_their_ways() {
    for text in [
        "id,node,time,state\n1,a,0,up\n2,a,60,down\n3,a,90,up\n4,b,30,up\n5,b,100,down\n",
        "Uptime in 2026\nid,node,time,state\n1,a,0,up\n2,a,60,down\n3,a,90,up\n4,b,30,up\n5,b,100,down\n",
        "time,node,event\n0,a,join\n60,a,leave\n90,a,join\n30,b,join\n100,b,leave\n",
        "timestamp,host,reachable\n1600000000,5,1\n1600000060,5,0\n1600000090,5,1\n1600000030,7,1\n1600000100,7,0\n",
        "1600000000 5 1\n1600000060 5 0\n1600000090 5 1\n1600000030 7 1\n1600000100 7 0\n",
        "id,host,start,end\n7,a,0,60\n8,a,90,\n9,b,30,100\n",
        "node,start,duration\na,0,60\na,90,10\nb,30,70\n",
        "node,start,duration (min)\na,0,1\na,90,00:00:10\nb,30,PT1M10S\n",
        "node;start;dauer\na;01.03.2026 18:30:00;60\na;01.03.2026 18:31:30;10\nb;01.03.2026 18:30:30;70\n",
        "sep=,\nnode,start,duration\na,0,6.000000e+01\na,90,1.000000e+01\nb,30,7.000000e+01\n",
        "host,down_from,down_to\na,60,90\nb,0,30\nb,100,101\n",
        "node,failure_time,repair_time\na,60,90\nb,0,30\nb,100,101\n",
        "node,outage_start,downtime\na,60,30\nb,0,30\nb,100,1\n",
        "node,time,down\na,0,0\na,60,1\na,90,0\nb,0,1\nb,30,0\nb,100,1\n",
        "Time,node1,node2,\n0,1.0e+00,0.0e+00,\n30,1,1,\n60,0,1,\n90,1,1,\n100,1,0,\n",
        "Time,node1,node2\n0,1,0\n30,1,1\n60,0,1\n90,1,1\n100,1,0\n",
        "node;time;state\na;46082,7708333333;up\na;46082,7715277778;down\na;46082,771875;up\n\
         b;46082,7711805556;up\nb;46082,7719907407;down\n",
        "#,node,time,state\n1,a,0,up\n2,a,60,down\n3,a,90,up\n4,b,30,up\n5,b,100,down\n",
        "node,start,duration\na,0.75,0.0006944444\na,0.7510416667,0.0001157407\nb,0.7503472222,0.0008101852\n",
        "node,start,duration\na,0.75,0.0006944444\na,0.7510416667,0.0001157407\nb,0.7503472222,0.0008101852\n",
        "event_id\tcomponent_id\tnode_id\tplatform_id\tnode_name\tevent_type\tevent_start_time\tevent_stop_time\tevent_end_reason\n\
         0\t0\t7\t1\tn7\t1\t5000\t5060\t8000\n1\t0\t7\t1\tn7\t0\t5060\t5090\t22\n2\t0\t7\t1\tn7\t1\t5090\t5100\t8000\n\
         3\t0\t9\t1\tn9\t1\t5030\t5100\t8000\n",
        "# event_id component_id node_id platform_id node_name event_type event_start_time event_stop_time event_end_reason\n\
         0 0 7 1 n7 1 5000 5060 8000\n2 0 7 1 n7 1 5090 5100 8000\n3 0 9 1 n9 1 5030 5100 8000\n",
    ] {
        let lines = trace(text);
        assert_eq!(lines[0], "0 60 90", "{text}");
        // The end of a period that lasts as long as the measurement is unknown.
        assert!(["30 100", "30"].contains(&lines[1].as_str()) && lines.len() == 2, "{text}: {lines:?}");
    }
}

#[test]
fn dates_may_be_numbers_of_days() {
    assert_eq!(
        trace("node,date,state\na,46082,up\na,46083,down\nb,46082,up\nb,46085,down\n"),
        ["0 86400", "0 259200"]
    );
}

fn pick<T: Copy>(random: &mut SplitMix64, from: &[T]) -> T {
    from[random.below(from.len() as u32) as usize]
}

/// Random sessions are written as states, periods or lengths, in random units, columns and order. The same trace is read.
#[test]
fn random_tables_mean_the_same() {
    for seed in 0..2000 {
        let mut random = SplitMix64::new(seed);
        // The first session begins at 0, and another one ends last.
        let mut sessions = vec![("n0".to_owned(), 0, 40), ("n0".to_owned(), 900, 1000)];
        for node in 1..4 {
            let mut at = 0;
            for _ in 0..random.below(4) {
                let start = at + 1 + random.below(100);
                at = start + 1 + random.below(100);
                sessions.push((format!("n{node}"), start, at));
            }
        }
        let origin = pick(&mut random, &[0, 1_600_000_000]);
        let (unit, factor) = pick(&mut random, &[("", 1), (" (s)", 1), ("_ms", 1000)]);
        let form = pick(&mut random, &["state", "period", "length"]);
        let state = pick(&mut random, &["state", "event", "status"]);
        let [up, down] =
            pick(&mut random, &[["up", "down"], ["1", "0"], ["join", "leave"], ["True", "False"]]);
        let node = pick(&mut random, &["node", "host", "machine_name"]);
        let time = pick(&mut random, &["time", "timestamp"]).to_owned() + unit;
        let [start, end] =
            pick(&mut random, &[["start", "end"], ["from", "until"], ["login_time", "logout_time"]]);
        let (start, end, length) =
            (start.to_owned() + unit, end.to_owned() + unit, "duration".to_owned() + unit);
        let mut columns = match form {
            "state" => vec![node, &time, state],
            "period" => vec![node, &start, &end],
            _ => vec![node, &start, &length],
        };
        columns.extend(pick(&mut random, &[None, Some("id")]));
        for place in (1..columns.len()).rev() {
            columns.swap(place, random.below(place as u32 + 1) as usize);
        }
        let separator = pick(&mut random, &[",", ";", "\t"]);
        let mut rows = Vec::new();
        for (name, from, to) in &sessions {
            let [from, to] = [from, to].map(|at| (u64::from(*at) + origin) * factor);
            let mut row = |at: u64, now: &str| {
                let cell = |column: &&str| match *column {
                    column if column == node => name.clone(),
                    column if column == time || column == start => at.to_string(),
                    column if column == end => to.to_string(),
                    column if column == length => (to - from).to_string(),
                    "id" => (rows.len() + 17).to_string(),
                    _ => now.to_owned(),
                };
                let cells: Vec<String> = columns.iter().map(cell).collect();
                rows.push(cells.join(separator));
            };
            row(from, up);
            if form == "state" {
                row(to, down);
            }
        }
        let text = format!("{}\n{}\n", columns.join(separator), rows.join("\n"));
        let mut expected: Vec<(u32, String)> = Vec::new();
        for node in 0..4 {
            let own: Vec<_> = sessions.iter().filter(|(name, ..)| *name == format!("n{node}")).collect();
            let Some((_, first, _)) = own.first() else { continue };
            // The end of a period that lasts as long as the measurement is unknown.
            let times =
                own.iter().flat_map(|(_, from, to)| [*from, *to]).filter(|at| form == "state" || *at != 1000);
            expected.push((*first, times.map(|at| at.to_string()).collect::<Vec<_>>().join(" ")));
        }
        expected.sort_by_key(|(first, _)| *first);
        let expected: Vec<String> = expected.into_iter().map(|(_, line)| line).collect();
        assert_eq!(trace(&text), expected, "seed {seed}\n{text}");
    }
}
