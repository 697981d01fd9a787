//! `^` and the functions of `math` are correctly rounded, so no processor or C library can change them.

use crate::support::{Outcome, Workspace};

/// The results come from mpmath, with 200 bits. glibc 2.36 rounds each of them the other way.
const HARD_CASES: &[(&str, &str, &str)] = &[
    ("math.exp(X)", "0.04635", "1.0474409511415625"),
    ("math.log(X)", "0.25932", "-1.349692458675342"),
    ("math.log10(X)", "0.00099", "-3.00436480540245"),
    ("math.sin(X)", "0.03072", "0.030715168389781607"),
    ("math.cos(X)", "0.20017", "0.9800327898932072"),
    ("math.tan(X)", "0.05632", "0.056379623582159456"),
    ("math.asin(X)", "0.00571", "0.005710031028690417"),
    ("math.acos(X)", "0.01994", "1.5508550051891217"),
    ("math.atan(X)", "0.0548", "0.05474524309782436"),
    ("math.sinh(X)", "0.00002", "2.0000000001333337e-05"),
    ("math.cosh(X)", "0.06106", "1.001864741055187"),
    ("math.tanh(X)", "0.00004", "3.999999997866667e-05"),
    ("X ^ 0.7", "0.01601", "0.05534443170734592"),
    ("math.pow(X, 0.7)", "0.01601", "0.05534443170734592"),
    ("math.atan2(X, 0.3)", "0.01601", "0.053316090288205685"),
];

#[test]
fn constants_interpreted_code_and_compiled_code_round_correctly() {
    let mut source = String::from("assert(10 ^ -5 == 1e-5 and math.log(8) / math.log(2) == 3)\n");
    for (expression, x, right) in HARD_CASES {
        let (constant, variable) = (expression.replace('X', x), expression.replace('X', "xs[i % 2 + 1]"));
        source += &format!(
            "for i = 1, 200 do
              local xs = {{ {x}, {x} }}
              assert({constant} == {right} and {variable} == {right}, '{expression}')
            end\n"
        );
    }
    let workspace = Workspace::with(&source);
    for jit in ["--jit=off", "--jit=on"] {
        Outcome::of(workspace.splay(&["sim", "app.lua", "-n", "1", jit])).ended(0);
    }
}

/// On a processor without FMA, both runs take the same code anyway.
#[test]
fn a_simulation_is_the_same_when_glibc_avoids_fma() {
    let workspace = Workspace::new();
    let fingerprint = |tunables| {
        let mut command = workspace.splay(&["sim", "vivaldi", "-n", "10", "--for", "60s"]);
        command.env("GLIBC_TUNABLES", tunables);
        let said = Outcome::of(command).ended(0).err;
        said.lines().find(|line| line.starts_with("splay: recording ")).expect(&said).to_owned()
    };
    assert_eq!(fingerprint(""), fingerprint("glibc.cpu.hwcaps=-AVX2,-FMA"));
}
