//! Measurements of availability as programs write them, and random ones.

use std::time::Duration;

use proptest::prelude::*;
use splay_model::script::SourceError;
use splay_model::seed::SplitMix64;

use super::UptimeOptions;
use super::availability::{AvailabilityMeasurement, TraceSelection};
use super::observation::{self, Observed};

const S: fn(u64) -> Duration = Duration::from_secs;

pub(super) fn parse(text: &str) -> Result<AvailabilityMeasurement, SourceError> {
    AvailabilityMeasurement::parse(text, "t.csv", &UptimeOptions::default())
}

/// The observations of the only node.
fn observed(text: &str) -> Vec<Observed> {
    let read = observation::read(text, "t.csv", &UptimeOptions::default());
    let [node] = read.unwrap_or_else(|error| panic!("{error}: {text}")).0.try_into().unwrap();
    node
}

fn trace(text: &str) -> Vec<String> {
    let measured = parse(text).unwrap_or_else(|error| panic!("{error}: {text}"));
    let trace = measured.trace(&TraceSelection::default()).unwrap();
    trace.to_string().lines().map(str::to_owned).collect()
}

/// Two sessions of `a`, from 0 to 60 and from 90 on, and one of `b`, from 30 to 100.
#[test]
fn programs_write_measurements_in_their_ways() {
    for text in [
        "id,node,time,state\n1,a,0,up\n2,a,60,down\n3,a,90,up\n4,b,30,up\n5,b,100,down\n",
        "Uptime in 2026\nid,node,time,state\n1,a,0,up\n2,a,60,down\n3,a,90,up\n4,b,30,up\n5,b,100,down\n",
        "a 0 up#boot\na 60 down//crash\na 90 up\nb 30 up\nb 100 down\n",
        "time,node,event\n0,a,join\n60,a,leave\n90,a,join\n30,b,join\n100,b,leave\n",
        "timestamp,host,reachable\n1600000000,5,1\n1600000060,5,0\n1600000090,5,1\n1600000030,7,1\n1600000100,7,0\n",
        "1600000000 5 1\n1600000060 5 0\n1600000090 5 1\n1600000030 7 1\n1600000100 7 0\n",
        "id,host,start,end\n7,a,0,60\n8,a,90,\n9,b,30,100\n",
        "node,start,duration\na,0,60\na,90,10\nb,30,70\n",
        "node,start,duration (min)\na,0,1\na,90,00:00:10\nb,30,PT1M10S\n",
        "node;start;dauer\na;01.03.2026 18:30:00;60\na;01.03.2026 18:31:30;10\nb;01.03.2026 18:30:30;70\n",
        "sep=,\nnode,start,duration\na,0,6.000000e+01\na,90,1.000000e+01\nb,30,7.000000e+01\n",
        "node,time,down\na,0,0\na,60,1\na,90,0\nb,0,1\nb,30,0\nb,100,1\n",
        "Time,node1,node2,\n0,1.0e+00,0.0e+00,\n30,1,1,\n60,0,1,\n90,1,1,\n100,1,0,\n",
        "Time,n1,n2\n0,1,0\n30,1,1\n60,0,1\n90,1,1\n100,1,0\n",
        "Time,node1,node2\n0,1,0\n30,1,1\n60,0,1\n90,1,1\n100,1,0\n",
        "node;time;state\na;46082,7708333333;up\na;46082,7715277778;down\na;46082,771875;up\n\
         b;46082,7711805556;up\nb;46082,7719907407;down\n",
        "#,node,time,state\n1,a,0,up\n2,a,60,down\n3,a,90,up\n4,b,30,up\n5,b,100,down\n",
        "0,add,a\n30,add,b\n60,remove,a\n90,add,a\n100,remove,b\n",
        "peer,time,online\na,0,t\na,60,f\na,90,t\nb,30,t\nb,100,f\n",
        "time,host,error\n0,a,false\n60,a,true\n90,a,false\n30,b,false\n100,b,true\n",
        "id,monitor_id,status,time\n1,7,1,0\n2,8,1,30\n3,7,0,60\n4,7,1,90\n5,8,0,100\n",
        "date,time,host,status\n2026-03-01,8:00:00,a,up\n2026-03-01,8:01:00,a,down\n2026-03-01,8:01:30,a,up\n\
         2026-03-01,8:00:30,b,up\n2026-03-01,8:01:40,b,down\n",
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
    for text in [
        "host,down_from,down_to\na,60,90\nb,0,30\nb,100,101\n",
        "node,failure_time,repair_time\na,60,90\nb,0,30\nb,100,101\n",
        "node,outage_start,downtime\na,60,30\nb,0,30\nb,100,1\n",
        "node,start,downtime\na,60,30\nb,0,30\nb,100,1\n",
    ] {
        assert_eq!(trace(text), ["0 60 90", "30 100 101"], "{text}");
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
#[ignore = "full tier: slow"]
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

#[test]
fn forms_of_an_observation() {
    let expected = vec![Observed::Up(S(5)), Observed::Down(S(65))];
    for text in [
        "a 5 on\na 65 off",
        "/* polled\nhourly */ a 5,up\na 65,down // reboot",
        "round,port,connected\n5,80,1\n65,80,0",
        "time,a,Remarks\n5,1,new disk\n65,0,down",
        "a,5,1\na,65,0",
        "\"a\",\"5\",\"Online\"\n\"a\",\"65\",\"Offline\"",
        "time;state;host\n5;true;a\n65;false;a",
        ",timestamp (ms),node,up\n0,5000,a,True\n1,65000,a,False",
        "a 1970-01-01 00:00:05 up\na 1970-01-01 00:01:05 down",
        "a,1970-01-01T00:00:05+00:00,up\na,1970-01-01T01:01:05+01:00,down",
    ] {
        assert_eq!(observed(text), expected, "{text}");
    }
    assert_eq!(observed("a,5,\n"), [Observed::Up(S(5))]);
    assert_eq!(observed("a 0 1\n"), [Observed::During(S(0), S(1))]);
}

#[test]
fn two_readings_are_a_question() {
    for (text, line, part) in [
        ("node,time,state\na,46082.77083,up\n", 2, "add `--unit days` or `--unit s`"),
        ("node,start,duration\na,1600000000000,500\n", 2, "`--duration-unit s` or `--duration-unit ms`"),
        ("a,b,c,d\n1,2,3,4\n", 1, "(`a`, `b`, `c`, `d`) is not `node,time,state`"),
        ("1,2,3,4,5\n1,2,3,4,5\n", 1, "readings fit the columns `1`, `2`, `3`, `4`, `5`. Choose one"),
        ("node,status,start,end\na,up,0,5\na,x,5,9\n", 3, "`x` is neither `up` nor `down`"),
        ("node;start;end\na;5.000;6.000\n", 2, "write `5000`, or `5.0000` with a fourth decimal"),
        ("time,node1,node2\n0,1,1\n5,about 1,0\n", 3, "`about 1` is neither `up` nor `down`"),
        ("node\tstart\tend\na\t0\t5,000\na\t7,000\t9,000\na\t10,000\t11\n", 2, "may have thousands"),
        ("{\"status\": \"success\"}\n", 1, "save the measurement as CSV"),
        ("node,start,end\na,50,20\n", 2, "before it has begun"),
        ("node,time,state\na,5,maybe\n", 2, "`maybe` is neither `up` nor `down`"),
        ("node,start,end\na,0,20\nTotal,0,20\n", 3, "this row has sums"),
        ("node,start,end\na,0,\na,50,70\n", 2, "the end is missing"),
        ("node,time,state\n,0,up\n", 2, "the name of the node is missing"),
        ("node,start,end\na,0,\"1,200\"\n", 2, "may have thousands or decimals"),
        ("node,start,duration\na,0,\"1,200\"\n", 2, "may have thousands or decimals"),
        ("node;start;end\na;0,5;1.200\n", 2, "`0,5`: has a comma where `1.200` has a point"),
        (
            "0 1 JOIN\n5 2 JOIN\n9 1 LEAVE\n",
            1,
            "--node 1 --time 2 --state 3  or  splay churn convert t.csv --node 2 --time 1",
        ),
        ("time,host,flapping,tagged\n0,a,true,true\n5,a,false,true\n", 1, "Name the columns"),
        ("node,start,end,state\na,5,9,DOWN\n", 2, "add `--outages`"),
        ("node,start,duration\na,0,99999999999999999:00\n", 2, "is negative or too long"),
        ("node,start,duration\na,0,-1:00:00\n", 2, "is negative or too long"),
    ] {
        let error = parse(text).unwrap_err();
        assert!(error.line == line && error.message.contains(part), "{text}: {error}");
    }
}

#[test]
fn cells_without_a_value_are_named() {
    for (text, line, message) in [
        ("node,time,state\na,5,\n", 2, "column `state`: the state is missing"),
        ("a,5,up\n#DIV/0!,7,up\n", 2, "`#DIV/0!`: is an error of a spreadsheet, not a value"),
    ] {
        let error = parse(text).unwrap_err();
        assert_eq!((error.line, error.message.as_str()), (line, message));
    }
    assert_eq!(observed("a,5,up\n,,\n").len(), 1);
}

#[test]
fn unknown_times_are_named() {
    let error = parse("a,01/02/2024,up").unwrap_err();
    assert_eq!((error.line, error.column), (1, 3));
    assert!(error.message.starts_with("column 2: `01/02/2024` is not a time"), "{error}");
}

#[test]
fn headers_name_columns() {
    for (text, note) in [
        (
            "id node time state\n1 n1 0 up\n2 n1 9 down",
            "node `node`, time `time` in s, state `state`; 2 rows of 1 node",
        ),
        ("timestamp host reachable\n1600000000 5 1", "node `host`, time `timestamp` in s, state `reachable`"),
        ("time instance up\n5 a 1", "node `instance`, time `time` in s, state `up`"),
        ("LAST_SEEN NODE REASON\n5 a NodeReady", "node `NODE`, time `LAST_SEEN` in s, state `REASON`"),
        ("id host start end\n17 a 0 600", "node `host`, up from `start` in s to `end`"),
        ("name from to\na 0 600", "node `name`, up from `from` in s to `to`"),
        ("end begin id\n600 0 7", "node `id`, up from `begin` in s to `end`"),
        ("first_seen last_seen peer\n0 600 a", "node `peer`, up from `first_seen` in s to `last_seen`"),
        ("node up down\na 100 600", "node `node`, up from `up` in s to `down`"),
        ("node up down\na 600 100", "node `node`, down from `down` in s to `up`"),
        (
            "host outage_start outage_end\na 100 600",
            "node `host`, down from `outage_start` in s to `outage_end`",
        ),
        (
            "node failure_time repair_time\na 100 600",
            "node `node`, down from `failure_time` in s to `repair_time`",
        ),
        (
            "node start duration_min\na 100 600",
            "node `node`, up from `start` in s for `duration_min` in minutes",
        ),
        ("logout uptime user\n100 60 a", "node `user`, up until `logout` in s for `uptime`"),
        ("host time downtime\na 100 60", "node `host`, down from `time` in s for `downtime`"),
        ("time a b\n0 1 0\n9 0 1", "time `time` in s, a column of states for each node"),
        ("node time offline\na 0 1", "node `node`, time `time` in s, state `offline`, where true is down"),
    ] {
        let measured = parse(text).unwrap_or_else(|error| panic!("{error}: {text}"));
        assert!(measured.note().starts_with(note), "{text}: {}", measured.note());
    }
}

#[test]
fn titles_and_headers_decide_units_and_directions() {
    for (text, expected) in [
        ("# times in minutes\nhost,start,end\na,0,10\nb,5,30\n", &["0 600", "300"][..]),
        (
            "host,date,status\na,20260228,up\na,20260301,down\na,20260302,up\na,20260303,up\n",
            &["0 86400 172800"],
        ),
        (
            "host,time,status\na,20260301100000,up\na,20260301110000,down\na,20260301120000,up\na,20260301130000,up\n",
            &["0 3600 7200"],
        ),
        ("Rechner;Ausfall von;Ausfall bis\nb;0;10\na;60;120\nb;150;200\n", &["0 60 120", "10 150 200"]),
        ("time,a,total\n0,1,1\n60,0,0\n90,1,1\n99,1,1\n", &["0 60 90"]),
    ] {
        assert_eq!(trace(text), expected, "{text}");
    }
    for (text, part) in [
        ("Outages in March\nhost,start,end\na,100,200\nb,300,500\n", "--end end --outages"),
        ("host,start,duration (ticks)\na,0,5\n", "--duration-unit h"),
        (
            "host,timestamp,uptime_s\nb,1772359200,60\nb,1772359800,660\n",
            "--end timestamp --duration uptime_s",
        ),
    ] {
        let error = parse(text).unwrap_err();
        assert!(error.message.contains(part), "{text}: {error}");
    }
    for state in ["packet_loss", "exit_code", "en panne"] {
        let options = UptimeOptions { state: Some(state.to_owned()), ..UptimeOptions::default() };
        let text = format!("time,host,{state}\n0,a,0\n60,a,1\n");
        let error = AvailabilityMeasurement::parse(&text, "t.csv", &options).unwrap_err();
        assert!(error.message.contains("`--up` and `--down`"), "{text}: {error}");
    }
}

#[test]
fn options_read_any_table() {
    let name = |name: &str| Some(name.to_owned());
    let none = UptimeOptions::default;
    let (up, down) = (vec!["green".to_owned()], vec!["red".to_owned()]);
    for (text, options) in [
        (
            "host,x,y,z\nh,a,0,green\nh,a,1,red\nh,a,3,green\nh,a,4,green\n",
            UptimeOptions {
                node: name("x"),
                time: name("3"),
                state: name("z"),
                unit: Some(60.0),
                up,
                down,
                ..none()
            },
        ),
        (
            "node,start,end,p,q\na,1,2,0,60\na,3,4,180,240\n",
            UptimeOptions { start: name("p"), end: name("q"), ..none() },
        ),
        (
            "node,p,q\na,60,1\na,240,1\n",
            UptimeOptions { end: name("p"), duration: name("q"), duration_unit: Some(60.0), ..none() },
        ),
        (
            "node,start,end,state\nb,0,180,DOWN\na,60,180,DOWN\nb,180,,DOWN\n",
            UptimeOptions { outages: true, ..none() },
        ),
        ("x,error\n0,1\n60,0\n180,1\n240,1\n", UptimeOptions { time: name("x"), wide: true, ..none() }),
    ] {
        let measured = AvailabilityMeasurement::parse(text, "t.csv", &options);
        let trace =
            measured.unwrap_or_else(|error| panic!("{error}: {text}")).trace(&TraceSelection::default());
        assert_eq!(trace.unwrap().to_string(), "0 60 180\n", "{text}");
    }
}

#[test]
fn names_are_the_same_in_both_unicode_forms() {
    let uptimes = |name: &str| parse(&format!("\u{e9},0,up\n{name},9,down\n")).unwrap();
    assert_eq!(uptimes("e\u{301}"), uptimes("\u{e9}"));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(1000))]

    #[test]
    #[ignore = "full tier: slow"]
    fn no_table_panics(
        text in "(from|to|ms|node|time|start|end|duration|up|down|a|é|0|1|2|2.5|1e300|-|:|#|//|\"|2026-03-01|[,,;\t \n\n]){0,30}",
    ) {
        let _ = parse(&text).map_err(|error| error.excerpt());
        let _ = super::trace::parse(&text).map_err(|error| error.excerpt());
        let _ = crate::topology::parse(&text);
        let _ = crate::reference::read(&text, ["1", "2"], None, |_| None);
    }
}

#[test]
fn nodes_are_up_before_their_first_failure() {
    let log = "time,node,event\n10,a,failed\n20,a,recovered\n40,b,failed\n50,b,recovered\n70,a,failed\n";
    assert_eq!(trace(log), ["0 30 40", "10 60"]);
}

#[test]
fn contradictions_are_refused() {
    let error = |text| parse(text).map(|_| ()).unwrap_err().message;
    let merged = error("time,rack,node,state\n0,x,a,up\n0,y,a,up\n5,x,a,down\n5,y,a,up\n9,x,a,up\n");
    assert!(merged.contains("line 4 has another state"), "{merged}");
    assert!(
        parse("time,why,node,state\n0,power,a,up\n5,panic,a,down\n5,power,a,up\n9,panic,a,down\n").is_ok()
    );
    let numbered = error("time,rack,node,state\n0,1,a,up\n0,2,a,up\n5,1,a,down\n5,2,a,up\n9,1,a,up\n");
    assert!(numbered.contains("add `--node node,rack`"), "{numbered}");
    let restart = "time,pid,node,state\n0,71,a,up\n5,71,a,down\n5,93,a,up\n9,93,a,down\n";
    assert!(parse(restart).is_ok());
    assert!(error("node;start;end\na;0;3 600,5\n").contains("thousands"));
}

#[test]
fn numbers_with_both_marks_have_one_reading() {
    assert_eq!(trace("node;start;end\na;0;3.600,5\nb;10,5;7.200,5\n"), ["0 3600.5", "10.5"]);
    assert_eq!(trace("node,start,duration\na,0,\"1,200.25\"\nb,5,2000\n"), ["0 1200.25", "5"]);
}

/// The lines of the trace, separated by bars, and the note.
fn converted(text: &str, options: UptimeOptions) -> (String, String) {
    let measured = AvailabilityMeasurement::parse(text, "t.csv", &options);
    let measured = measured.unwrap_or_else(|error| panic!("{error}: {text}"));
    let trace = measured.trace(&TraceSelection::default()).unwrap().to_string();
    (trace.trim_end().replace('\n', "|"), measured.note().to_owned())
}

#[test]
fn a_closed_session_is_not_downtime() {
    let sessions = "peer,start,end,state\na,0,30,closed\nb,5,110,open\na,60,80,closed\nc,10,45,closed\nc,90,120,pending\n";
    let (trace, note) = converted(sessions, UptimeOptions::default());
    assert_eq!(trace, "0 30 60 80|5|10 45 90");
    assert!(note.contains("`state` only says whether a session is over"), "{note}");
    assert_eq!(
        converted("peer,start,end,state\na,0,30,ended\nb,5,40,ended\n", Default::default()).0,
        "0 30|5"
    );

    // A scanner's timeline of a port uses the same words.
    let timeline =
        "host,start,end,state\na,0,30,open\na,30,60,closed\na,60,90,open\nb,0,20,closed\nb,20,90,open\n";
    assert_eq!(converted(timeline, UptimeOptions::default()).0, "0 30 60|20");
    let never_up = "host,start,end,state\na,0,90,up\nb,0,90,down\n";
    assert_eq!(converted(never_up, UptimeOptions::default()).0, "0");

    let reconnection = "peer,start,end,state\na,0,100,closed\na,101,200,open\nb,0,50,closed\n";
    assert!(parse(reconnection).unwrap_err().message.contains("`--state state`"));

    let doubtful = "peer,first_seen,last_seen,status\na,0,30,offline\nb,5,100,online\nc,10,45,offline\n";
    let error = parse(doubtful).unwrap_err();
    assert!(error.line == 2 && error.message.contains("`--state status`"), "{error}");
    assert!(error.message.contains("`--up offline,online --down none`"), "{error}");
    let (up, down) = (vec!["offline".into(), "online".into()], vec!["none".into()]);
    assert_eq!(converted(doubtful, UptimeOptions { up, down, ..Default::default() }).0, "0 30|5|10 45");
    assert_eq!(
        converted(doubtful, UptimeOptions { state: Some("status".into()), ..Default::default() }).0,
        "5"
    );
}

#[test]
fn peers_can_share_an_address() {
    let node = |name: &str| UptimeOptions { node: Some(name.to_owned()), ..UptimeOptions::default() };
    let events = "ip,port,time,state\nx,4001,0,up\nx,4002,5,up\nx,4001,60,down\nx,4002,90,down\nx,4001,99,up\ny,1,120,down\n";
    let (trace, note) = converted(events, UptimeOptions::default());
    assert_eq!(trace, "0 60 99|5 90");
    assert!(note.starts_with("node `ip` and `port`,") && note.contains("`--node ip`"), "{note}");
    assert_eq!(converted(events, node("ip")).0, "0 60 99");
    let periods = "host,tcp_port,start,end\nx,4001,0,50\nx,4002,20,70\ny,4001,30,99\n";
    assert_eq!(converted(periods, UptimeOptions::default()).0, "0 50|20 70|30");

    let without_port = "ip,port,time,state\nx,4001,0,up\nx,,60,down\nx,4001,90,up\nx,,99,down\n";
    assert_eq!(converted(without_port, UptimeOptions::default()).0, "0 60 90 99");

    // A node that restarts on another port, or connects from several, is still one node.
    let moved = periods.replace(",20,", ",60,");
    let (trace, note) = converted(&moved, UptimeOptions::default());
    assert_eq!(trace, "0 50 60 70|30");
    assert!(note.contains("`tcp_port` ignored (otherwise use `--node host,tcp_port`)"), "{note}");
    assert_eq!(converted(&moved, node("host,tcp_port")).0, "0 50|30|60 70");
    assert_eq!(converted(&periods.replace("tcp_port", "src_port"), UptimeOptions::default()).0, "0 70|30");
    assert_eq!(converted(&periods.replace("host", "peer_id"), UptimeOptions::default()).0, "0 70|30");
}
