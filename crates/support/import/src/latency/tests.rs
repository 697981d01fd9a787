//! Tables of latencies as programs write them, and random ones.

use std::time::Duration;

use splay_model::seed::SplitMix64;
use splay_model::topology::{Matrix, Topology, TopologyError};

use super::{LatencyOptions, named_csv};

fn read_with(text: &str, options: &LatencyOptions) -> Result<(Matrix, String, Vec<TopologyError>), String> {
    let mut warnings = Vec::new();
    match crate::topology::read(text, "t.csv", options, &mut warnings).map_err(|error| error.to_string())? {
        (Topology::Matrix(matrix), Some(note)) => Ok((matrix, note, warnings)),
        other => panic!("no table: {other:?}"),
    }
}

fn read(text: &str) -> Result<(Matrix, Vec<TopologyError>), String> {
    read_with(text, &LatencyOptions::default()).map(|(matrix, _, warnings)| (matrix, warnings))
}

fn matrix(text: &str) -> Matrix {
    read(text).unwrap_or_else(|error| panic!("{error}: {text}")).0
}

fn ms(milliseconds: u64) -> Duration {
    Duration::from_millis(milliseconds)
}

#[test]
fn matrices_of_both_forms() {
    let square = matrix("# measured\n0,10,20.5\n11,0,nan\n21,-1,0\n".replace("-1", "30").as_str());
    assert_eq!((square.latency(0, 1), square.latency(1, 0)), (ms(10), ms(11)));
    assert_eq!(square.latency(1, 2), ms(30), "taken from the other direction");
    let triples = matrix("# rtt\n# unit us\n1 2 30000\n1 3 40000\n3 2 50000\n");
    assert_eq!(triples.sites(), 3);
    assert_eq!((triples.latency(0, 1), triples.latency(1, 2)), (ms(15), ms(25)));
    let cases = [
        ("0,1\n1,x\n", "line 2: row 2, column 2: `x` is not a number"),
        ("0,1\n1\n", "line 2: row 2: has 1 values where the first row has 2"),
        ("0,1\n", "line 1: table: 1 row of 2 columns (`0`, `1`) is not a square"),
        ("1 2 3\n1 2\n", "line 2: row: has 2 fields"),
        ("1 2 3\n3 3 0\n", "vertex 3: cannot be reached from the first site"),
        ("", "file: is empty"),
        ("# rtt\n", "line 1: table: has no rows"),
    ];
    for (text, reported) in cases {
        let error = read(text).unwrap_err();
        assert!(error.starts_with(reported), "{text:?}: {error}");
    }
}

#[test]
fn matrices_as_programs_write_them() {
    // Three sites: 4 ms between the first two, 6 between the first and the last, 5.5 between the others.
    let cases = [
        ("pandas", ",0,1,2\n0,0.0,4.0,6.0\n1,4.0,0.0,5.5\n2,6.0,5.5,0.0\n"),
        ("names", ",Oslo,Rome,Bern\nOslo,0,4,6\nRome,4,0,5.5\nBern,6,5.5,0\n"),
        ("quoted names", "\"\",\"a,b\",\"c\",\"d\"\n\"a,b\",0,4,6\n\"c\",4,0,5.5\n\"d\",6,5.5,0\n"),
        ("R", "Oslo Rome Bern\nOslo 0 4 6\nRome 4 0 5.5\nBern 6 5.5 0\n"),
        ("header only", "Oslo;Rome;Bern\n0;4;6\n4;0;5,5\n6;5,5;0\n"),
        ("labels only", "Oslo\t0\t4\t6\nRome\t4\t0\t5.5\nBern\t6\t5.5\t0\n"),
        ("numbered header", "0,1,2\n0,4,6\n4,0,5.5\n6,5.5,0\n"),
        ("decimal commas", "0 4 6\n4 0 5,5\n6 5,5 0\n"),
        ("lower triangle", "0\n4,0\n6,5.5,0\n"),
        ("upper triangle", "0;4;6\n0;5,5\n0\n"),
        ("no diagonal", "4\n6,5.5\n"),
        ("named triangle", ",x,y,z\nx,0\ny,4,0\nz,6,5.5,0\n"),
        ("zeros below", "0,4,6\n0,0,5.5\n0,0,0\n"),
        ("separators at the ends", "0,4,6,\n4,0,5.5,\n6,5.5,0,\n,,,\n"),
        ("missing", "0,4,N/A\n-,0,\n6,5.5,0\n"),
        ("pairs", "1,2,4\n1,3,6\n2,3,5.5\n"),
        ("pairs of names", "oslo rome 4\noslo bern 6\nrome bern 5.5\n"),
        ("header of pairs", "src dst ms\n1 2 4\n1 3 6\n2 3 5.5\n"),
        ("columns in another order", ",latency_us,from,to\n0,4000,a,b\n1,6000,a,c\n2,5500,b,c\n"),
        ("round trips", "from,to,rtt (ms)\na,b,8\na,c,12\nb,c,11\n"),
        ("p2psim", "topology E2EGraph 3\nnode 1\nnode 2\nnode 3\n1,2 4000\n1,3 6000\n2,3 5500\n"),
        ("unit", "# Unit: us\n0,4000,6000\n4000,0,5500\n6000,5500,0\n"),
        ("comment", "# Round-trip times in microseconds\n0,8000,12000\n8000,0,11000\n12000,11000,0\n"),
    ];
    for (name, text) in cases {
        let (matrix, warnings) = read(text).unwrap_or_else(|error| panic!("{name}: {error}"));
        assert_eq!((matrix.sites(), warnings), (3, vec![]), "{name}");
        let found =
            [(0, 1), (1, 0), (0, 2), (2, 0), (1, 2), (2, 1)].map(|(from, to)| matrix.latency(from, to));
        assert_eq!(found, [4000, 4000, 6000, 6000, 5500, 5500].map(Duration::from_micros), "{name}");
    }
    assert_eq!(matrix(cases[1].1).name(2), "Bern");
}

#[test]
fn doubtful_matrices_are_named() {
    for (text, reported) in [
        ("# unit: parsec\n0,1\n1,0", "line 1: unit: `parsec` is not a unit of time"),
        (",a,b\nb,0,1\na,1,0", "line 2: row `b`: the columns are in a different order from the rows"),
        (",40,50\n40,0,9\n50,9,0", "line 1: table: 2 readings fit"),
        ("about 0,20.5,30.25\n20.5,0,41\n30.25,41,0", "line 1: row 1, column 1: `about 0` is not a number"),
        ("hello world\n", "line 1: table: 1 row of 2 columns (`hello`, `world`) is not"),
        (",a,b\na,0,1\nc,5,6\nb,1,0", "line 3: row `c`: no column has this name"),
        (",a,b,c\na,0,1,2\nb,1,0,3", "line 1: column `c`: no row has this name"),
    ] {
        let error = read(text).unwrap_err();
        assert!(error.starts_with(reported), "{text}: {error}");
    }
    let warnings = read("# RTTs that we measured in Oslo\n0,1\n1,0").unwrap().1;
    assert_eq!(warnings.len(), 1);
    assert!(
        warnings[0].to_string().starts_with("line 1: comment `RTTs that we measured in Oslo`: has no effect")
    );
}

#[test]
fn programs_write_lists_in_their_ways() {
    // Three sites: 4 ms between the first two, 6 between the first and the last, 5.5 between the others.
    let cases = [
        ("a time stamp", "time,src,dst,rtt_ms\n1772389800,a,b,8\n1772389801,a,c,12\n1772389802,b,c,11\n"),
        (
            "dates",
            "date,src,dst,rtt_ms\n2026-03-01 18:30,a,b,8\n2026-03-01 18:31,a,c,12\n2026-03-01 18:32,b,c,11\n",
        ),
        ("counts", "from,to,rtt_cnt,rtt_avg,rtt_std\na,b,412,8,1.2\na,c,96,12,4\nb,c,150,11,2.5\n"),
        ("ping", "source,destination,min,avg,max,mdev\na,b,7,8,9,0.2\na,c,11,12,13,0.2\nb,c,10,11,12,0.2\n"),
        (
            "WonderNetwork",
            "\"source\",\"destination\",\"timestamp\",\"min\",\"avg\",\"max\",\"mdev\"\n\
             \"4\",\"9\",\"2020-07-19 23:13:08\",\"7.9\",\"8\",\"9\",\"0.1\"\n\
             \"4\",\"55\",\"2020-07-19 23:13:08\",\"11\",\"12\",\"13\",\"0.1\"\n\
             \"9\",\"55\",\"2020-07-19 23:13:08\",\"10\",\"11\",\"12\",\"0.1\"\n",
        ),
        (
            "RIPE Atlas",
            "prb_id,src_addr,dst_addr,sent,rcvd,min,avg,max\n1,10.0.0.1,10.0.0.2,3,3,7,8,9\n\
             1,10.0.0.1,10.0.0.3,3,3,11,12,13\n2,10.0.0.2,10.0.0.3,3,3,10,11,12\n",
        ),
        ("pandas", ",source,target,latency\n0,a,b,4.0\n1,a,c,6.0\n2,b,c,5.5\n"),
        ("pandas without a name", ",source,target,0\n0,a,b,4.0\n1,a,c,6.0\n2,b,c,5.5\n"),
        ("R", "\"from\" \"to\" \"ms\"\n\"1\" \"a\" \"b\" 4\n\"2\" \"a\" \"c\" 6\n\"3\" \"b\" \"c\" 5.5\n"),
        (
            "melted by R",
            "\"\",\"Var1\",\"Var2\",\"value\"\n\"1\",\"a\",\"b\",4\n\"2\",\"a\",\"c\",6\n\"3\",\"b\",\"c\",5.5\n",
        ),
        (
            "Gephi",
            "Source,Target,Type,Id,Label,Weight\na,b,Undirected,0,,4.0\na,c,Undirected,1,,6.0\nb,c,Undirected,2,,5.5\n",
        ),
        ("numbered columns", "city1;city2;Latenz (ms)\na;b;4\na;c;6\nb;c;5,5\n"),
        ("German", "Von;Nach;Zeit (ms)\na;b;4\na;c;6\nb;c;5,5\n"),
        ("cities and hosts", "src_city,dst_city,src_host,dst_host,ms\nX,X,a,b,4\nX,Y,a,c,6\nX,Y,b,c,5.5\n"),
        ("seconds", "from,to,latency (s)\na,b,0.004\na,c,0.006\nb,c,0.0055\n"),
        ("cells with units", "from,to,latency\na,b,4 ms\na,c,6ms\nb,c,5500 µs\n"),
        ("a column of units", "from,to,latency,unit\na,b,4000,us\na,c,6,ms\nb,c,0.0055,s\n"),
        ("units behind spaces", "a b 4000 us\na c 6000 us\nb c 5500 us\n"),
        ("AS numbers", "asn1,asn2,owd\n7018,3356,4\n7018,1299,6\n3356,1299,5.5\n"),
        ("numbers with gaps", "1,2,4\n1,5,6\n2,5,5.5\n"),
        ("repeated", "from,to,ms\na,b,4\na,b,3.9\na,b,480\na,c,6\nb,c,5\nb,c,6\n"),
        (
            "without a header",
            "2026-03-01T18:30:00,a,b,4\n2026-03-01T18:31:00,a,c,6\n2026-03-01T18:32:00,b,c,5.5\n",
        ),
        ("two that agree", "from,to,latency_ms,rtt_ms\na,b,4,8\na,c,6,12\nb,c,5.5,11\n"),
        ("a choice", "# column p95\nfrom,to,median,p95\na,b,1,4\na,c,1,6\nb,c,1,5.5\n"),
        ("a title", "Latencies in ms\nfrom,to,delay\na,b,4\na,c,6\nb,c,5.5\n"),
        ("joined files", "from,to,ms\na,b,4\na,c,6\nfrom,to,ms\nb,c,5.5\n"),
        ("NumPy", "# measured in March\n# from to rtt_ms\na b 8\na c 12\nb c 11\n"),
        ("bars", "from | to | ms\na | b | 4\na | c | 6\nb | c | 5.5\n"),
        ("sep", "sep=;\nfrom;to;ms\na;b;4\na;c;6\nb;c;5,5\n"),
        ("short names", "n1,n2,total\n1,2,4\n1,3,6\n2,3,5.5\n2,1,4\n"),
        ("rounds", "from,to,round,ms\na,b,1,3\na,b,2,5\na,c,1,6\nb,c,1,5.5\n"),
        ("metadata", "Exported,2026-03-01,\nBy,Ann,\nfrom,to,ms\na,b,4\na,c,6\nb,c,5.5\n"),
        ("a lost packet", "from,to,ms\na,b,timeout\na,b,4\na,c,6\nb,c,5.5\nb,c,*\n"),
    ];
    for (name, text) in cases {
        let (matrix, warnings) = read(text).unwrap_or_else(|error| panic!("{name}: {error}"));
        assert_eq!((matrix.sites(), warnings), (3, vec![]), "{name}");
        let found = [(0, 1), (0, 2), (1, 2), (2, 1)].map(|(from, to)| matrix.latency(from, to));
        assert_eq!(found, [4000, 6000, 5500, 5500].map(Duration::from_micros), "{name}");
    }
}

#[test]
fn squares_as_programs_write_them() {
    for (name, text) in [
        ("R", "\"\",\"V1\",\"V2\",\"V3\"\n\"1\",0,4,6\n\"2\",4,0,5.5\n\"3\",6,5.5,0\n"),
        (
            "a data frame of R",
            "\"\",\"New.York\",\"X2\",\"c\"\n\"New York\",0,4,6\n\"2\",4,0,5.5\n\"c\",6,5.5,0\n",
        ),
        ("WonderNetwork", "City\ta\tb\tc\na\t—\t4ms\t6ms\nb\t4ms\t—\t5.5ms\nc\t6ms\t5.5ms\t—\n"),
        ("dashes", ";a;b;c\na;–;4;6\nb;4;–;5,5\nc;6;5,5;–\n"),
        ("tabs at the ends", "\ta\tb\tc\t\na\t0\t4\t6\t\nb\t4\t0\t5.5\t\nc\t6\t5.5\t0\t\n"),
        ("seconds in the corner", "latency (s),a,b,c\na,,0.004,0.006\nb,0.004,,0.0055\nc,0.006,0.0055,\n"),
        ("round trips in the corner", "rtt_ms,a,b,c\na,0,8,12\nb,8,0,11\nc,12,11,0\n"),
        ("columns in another order", ",c,b,a\na,6,4,0\nb,5.5,0,4\nc,0,5.5,6\n"),
        ("names at the end", "a,b,c,\n0,4,6,a\n4,0,5.5,b\n6,5.5,0,c\n"),
        ("remarks and sums", ",A,B,C,Remarks\na,0,4,6,checked\nb,4,0,5.5,\nc,6,5.5,0,\nTotal,10,9.5,11.5,\n"),
        ("no first value", "# unit s\n,0.004,0.006\n0.004,0,0.0055\n0.006,0.0055,0\n"),
        ("a line break", ",\"a\n(A)\",b,c\n\"a\n(A)\",0,4,6\nb,4,0,5.5\nc,6,5.5,0\n"),
        ("MATLAB", "A1,A2,A3\n0.1,4,6\n4,0.1,5.5\n6,5.5,0.1\n"),
        ("own delays", "0.1,4,6\n4,0.2,5.5\n6,5.5,0.1\n"),
        (
            "a comment",
            "# RTT in microseconds, from Oslo and others\n0,8000,12000\n8000,0,11000\n12000,11000,0\n",
        ),
    ] {
        let (matrix, _) = read(text).unwrap_or_else(|error| panic!("{name}: {error}"));
        let found = [(0, 1), (0, 2), (1, 2), (2, 1)].map(|(from, to)| matrix.latency(from, to));
        assert_eq!(found, [4000, 6000, 5500, 5500].map(Duration::from_micros), "{name}");
    }
}

#[test]
fn two_readings_are_a_question() {
    for (text, reported) in [
        (
            "from,to,rtt_ipv4,rtt_ipv6\na,b,1,2\n",
            "Choose one: splay topology convert t.csv --from from --to to --value rtt_ipv4  or  \
             splay topology convert t.csv --from from --to to --value rtt_ipv6",
        ),
        ("from,to,min,max\na,b,1,2\n", "2 readings fit the columns `from`, `to`, `min`, `max`"),
        ("from,to,latency (parsec)\na,b,1\n", "header `latency (parsec)`: `parsec` is not a unit of time"),
        ("from,to,rtt_jiffies\na,b,1\n", "header `rtt_jiffies`: `jiffies` is not a unit of time"),
        ("from,to,bandwidth\na,b,1\n", "Name the columns: splay topology convert t.csv --from COLUMN"),
        (",from,to,bandwidth\n0,a,b,1\n1,b,a,1\n", "Name the columns"),
        ("from,to,latency_round_1\na,b,1\n", "Name the columns"),
        ("from,to,ms\na,b,1e300\n", "line 2: column `ms`: `1e300` is not a number"),
        ("# unit us\nfrom,to,latency_ms\na,b,1\n", "names another unit than a line before"),
        ("from,to,ms\na,b,1.5\na,c,\"2,5\"\n", "which one begins the decimals?"),
        ("from,to,ms\na,b,\"1,500\"\n", "may have thousands or decimals"),
        ("from,to,latency\na,b,1\na,c,5 ms\n", "has no unit, and other values have one"),
        (
            "from,to,ms\na,b,1\na,c,timeout\nb,c,\n",
            "no latency is given between sites a and c, or for 1 other pair",
        ),
        ("from,to,ms\na,b,1'240.5\nb,a,5\nb,a,6\n", "write it without thousands separators"),
        ("from,to,ms\nParis,Rome,5\nPARIS,Oslo,5\n", "do `Paris` and `PARIS` name the same site?"),
        (",a,b,c\n,,ms,\na,0,1,2\n", "line 1: table: 3 rows of 4 columns (``, `a`, `b`, `c`) is not"),
        ("0,5\n#DIV/0!,0\n", "line 2: `#DIV/0!`: is an error of a spreadsheet"),
        ("host,rtt\na,5\nb,6\n", "(`host`, `rtt`) is not a square, a triangle or a list"),
        ("{\"nodes\": []}", "is JSON. SPLAY reads ModelNet XML, GraphML"),
        ("digraph { a -> b }", "is a graph of Graphviz"),
    ] {
        let error = read(text).unwrap_err();
        assert!(error.contains(reported), "{text}: {error}");
    }
}

#[test]
fn implausible_milliseconds_need_a_unit() {
    for (text, advice) in [
        ("from,to,latency\na,b,0.024\n", "are at most 0.024: write a line `# unit s` if they are seconds"),
        ("0,30000\n30000,0\n", "are at least 30000: write a line `# unit us` if they are microseconds"),
    ] {
        let error = read(text).unwrap_err().to_string();
        assert!(error.contains(advice), "{text}: {error}");
        let (matrix, warnings) = read(&format!("# unit ms\n{text}")).unwrap();
        assert_eq!(warnings, []);
        let sent = crate::topology::parse(&matrix.to_csv()).unwrap();
        assert_eq!(sent.to_text(), matrix.to_csv(), "a testbed reads it too");
    }
    assert_eq!(read("from,to,latency_ms\na,b,0.024\n").unwrap().1, []);
}

#[test]
fn numbers_with_both_marks_have_one_reading() {
    for text in
        ["from,to,ms\na,b,\"1,240.5\"\na,c,20.5\nb,c,30\n", "a;b;1.240,5 ms\na;c;20,5 ms\nb;c;30 ms\n"]
    {
        assert_eq!(matrix(text).latency(0, 1), Duration::from_micros(1_240_500), "{text}");
    }
}

#[test]
fn a_single_line_is_a_list_too() {
    for text in ["a b 4000 us\n", "from,to,ms\na,b,4\n", "a b 4\nb a 4\n"] {
        assert_eq!(read(text).unwrap().0.latency(0, 1), Duration::from_millis(4), "{text}");
    }
}

#[test]
fn rows_of_different_kinds_are_not_mixed() {
    for (text, column, cell) in [
        ("src,dst,metric,value\na,b,rtt_us,36000\na,b,jitter_ms,2\na,b,loss,0.1\n", "metric", "rtt_us"),
        ("src,dst,stat,rtt_ms\na,b,mean,36\na,b,std,2\na,b,count,5\n", "stat", "mean"),
        ("src,dst,rtt_ms,status\na,b,36,ok\na,b,1000,timeout\n", "status", "ok"),
        ("src,dst,rtt_ms,success\na,b,36,1\na,b,1000,0\n", "success", "1"),
    ] {
        let error = read(text).unwrap_err();
        assert!(error.contains(&format!("--rows {column}={cell} ")), "{error}");
        let only =
            |cell: &str| LatencyOptions { only: Some((column.into(), cell.into())), ..Default::default() };
        assert_eq!(read_with(text, &only(cell)).unwrap().0.latency(0, 1), ms(18), "{text}");
        assert!(read_with(text, &only("x")).unwrap_err().contains("no row has `x`"));
    }
    for text in [
        "src,dst,rtt_ms,status\na,b,36,ok\na,b,,timeout\n",
        "src,dst,rtt_ms,proto\na,b,35,tcp\na,b,37,udp\n",
        "src,dst,two_way_delay_ms\na,b,36\n",
        "rtt,a,b,All\na,0,36,18\nb,36,0,18\nAll,18,18,18\n",
    ] {
        assert_eq!((matrix(text).sites(), matrix(text).latency(0, 1)), (2, ms(18)), "{text}");
    }
    assert!(read("src;dst;rtt_us\na;b;36.120\n").unwrap_err().contains("thousands or decimals"));
}

#[test]
fn every_table_has_a_note() {
    for (text, note) in [
        (
            "from,to,rtt_avg,rtt_cnt\na,b,8,5\na,b,10,5\nb,a,9,5\n",
            "from `from` to `to`, `rtt_avg` taken as ms, round trips halved; \
             3 measurements of 2 pairs (line 3 repeats one), median; not used: `rtt_cnt`",
        ),
        ("src,dst,cost\na,b,24\n", "from `src` to `dst`, `cost` taken as ms, one way; 1 measurement"),
        (
            "Delays (s)\n0,1\n1,0\n",
            "a square of 2 sites, values in s, taken as one way; the table begins in line 2",
        ),
    ] {
        assert_eq!(read_with(text, &LatencyOptions::default()).unwrap().1, note);
    }
}

#[test]
fn options_override_headers_and_comments() {
    let name = |name: &str| Some(name.to_owned());
    let options = LatencyOptions {
        only: None,
        from: name("right"),
        to: name("1"),
        value: name("jitter_ms"),
        unit: Some(1e-6),
        round_trip: Some(true),
        header: None,
    };
    let text = "# one way\nleft,right,latency,jitter_ms\na,b,1,8000\nb,a,1,2000\n";
    let (matrix, ..) = read_with(text, &options).unwrap();
    assert_eq!((matrix.name(0), matrix.latency(0, 1), matrix.latency(1, 0)), ("b".to_owned(), ms(4), ms(1)));
    for (header, sites) in [(true, 2), (false, 3)] {
        let options = LatencyOptions { header: Some(header), ..LatencyOptions::default() };
        assert_eq!(read_with(",40,50\n40,0,9\n50,9,0", &options).unwrap().0.sites(), sites);
    }
}

#[test]
fn a_round_trip_of_zero_is_a_lost_packet() {
    let (matrix, warnings) = read("from,to,rtt_ms\na,b,0\nb,a,30\n").unwrap();
    assert_eq!(matrix.latency(0, 1), ms(15));
    assert_eq!(warnings[0].to_string(), "line 2: column `rtt_ms`: 0 counts as a lost packet");
    let (_, warnings) = read("from,to,rtt_ms\na,b,0\n").unwrap();
    assert_eq!(warnings[0].to_string(), "line 2: column `rtt_ms`: 0 makes a path without delay");
}

/// Small whole numbers look most like the names and positions of sites.
#[test]
#[ignore = "full tier: slow"]
fn written_matrices_have_one_reading() {
    for seed in 0..5000 {
        let mut random = SplitMix64::new(seed);
        let sites = 1 + random.below(5) as usize;
        let value = |at: usize| if at.is_multiple_of(sites + 1) { 0.0 } else { (1 + random.below(3)) as f32 };
        let written = Matrix::new((0..sites * sites).map(value).collect(), Vec::new());
        assert_eq!(matrix(&written.to_csv()), written, "seed {seed}");
        assert_eq!(matrix(&named_csv(&written)).to_csv(), written.to_csv(), "seed {seed}");
    }
}

fn pick<T: Copy>(random: &mut SplitMix64, from: &[T]) -> T {
    from[random.below(from.len() as u32) as usize]
}

/// A random header of a column with latencies, milliseconds of its unit, and whether it has round trips.
fn random_header(random: &mut SplitMix64) -> (String, f64, bool) {
    let (unit, milliseconds) = pick(random, &[("s", 1e3), ("ms", 1.0), ("us", 1e-3), ("", 1.0)]);
    let (quantity, is_round_trip) = pick(
        random,
        &[
            ("rtt", true),
            ("RTT", true),
            ("ping", true),
            ("round trip", true),
            ("latency", false),
            ("delay", false),
            ("owd", false),
        ],
    );
    let statistic = pick(random, &["", "avg", "mean", "median", "p50"]);
    let name = if !unit.is_empty() && pick(random, &[true, false]) {
        format!("{statistic} {quantity} ({unit})").trim().to_owned()
    } else {
        let words = [statistic, quantity, unit].into_iter().filter(|word| !word.is_empty());
        words.collect::<Vec<_>>().join(pick(random, &["_", " ", "-"]))
    };
    (name, milliseconds, is_round_trip)
}

/// Random latencies get a random header, unit, order of columns and further columns. The same latencies are read,
/// whatever the table looks like.
#[test]
#[ignore = "full tier: slow"]
fn random_tables_mean_the_same() {
    const ENDS: [[&str; 2]; 5] =
        [["from", "to"], ["src", "dst"], ["Source", "Target"], ["node1", "node2"], ["src_ip", "dst_ip"]];
    for seed in 0..3000 {
        let mut random = SplitMix64::new(seed);
        let (name, milliseconds, is_round_trip) = random_header(&mut random);
        let [first, second] = pick(&mut random, &ENDS);
        let separator = pick(&mut random, &[",", ";", "\t"]);
        let mut columns = vec![first, second, &name];
        for other in ["timestamp", "count", "rtt_std", "max_rtt", "loss", "seq"] {
            columns.extend(pick(&mut random, &[None, Some(other)]));
        }
        for place in (1..columns.len()).rev() {
            columns.swap(place, random.below(place as u32 + 1) as usize);
        }
        let mut text = columns.join(separator) + "\n";
        let mut expected = Vec::new();
        for (from, to) in (0..4).flat_map(|from| (from + 1..4).map(move |to| (from, to))) {
            let micros = 1000 + u64::from(random.below(300_000));
            expected.push((from, to, Duration::from_micros(micros)));
            let value = micros as f64 / 1e3 / milliseconds * if is_round_trip { 2.0 } else { 1.0 };
            let cell = |column: &&str| match *column {
                column if column == first => format!("place {from}"),
                column if column == second => format!("place {to}"),
                "timestamp" => (1_772_389_800 + micros).to_string(),
                "count" | "seq" => (micros % 7).to_string(),
                "rtt_std" => "1".to_owned(),
                "loss" => "0".to_owned(),
                "max_rtt" => "900".to_owned(),
                _ if separator == ";" => format!("{value:.6}").replace('.', ","),
                _ => format!("{value:.6}"),
            };
            text += &(columns.iter().map(cell).collect::<Vec<_>>().join(separator) + "\n");
        }
        let (matrix, _) = read(&text).unwrap_or_else(|error| panic!("seed {seed}: {error}\n{text}"));
        for (from, to, latency) in expected {
            let found = matrix.latency(from, to);
            let is_same = found.abs_diff(latency) <= Duration::from_micros(1);
            assert!(is_same, "seed {seed}: {found:?} for {latency:?}\n{text}");
        }
    }
}

#[test]
fn names_are_the_same_in_both_unicode_forms() {
    let matrix = |name: &str| format!(",Z\u{fc}rich,Bern\n{name},0,5\nBern,5,0\n");
    assert_eq!(read(&matrix("Zu\u{308}rich")).unwrap(), read(&matrix("Z\u{fc}rich")).unwrap());
}

#[test]
fn a_zero_between_distant_sites_is_told() {
    let warnings =
        |last| read(&format!("rtt (ms),A,B,C\nA,0,0,50\nB,0,0,{last}\nC,50,{last},0\n")).unwrap().1;
    assert!(warnings(90)[0].problem.starts_with("sites A and B are 0 ms apart"));
    assert_eq!(warnings(50), []);
}
