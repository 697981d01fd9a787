//! Tests of the translation, by its text.

use super::*;

fn rewritten(source: &str) -> String {
    String::from_utf8(rewrite(source.as_bytes(), Scope::Bits).into_owned()).expect("text")
}

#[test]
fn operators_become_calls() {
    for (source, expected) in [
        ("x = a // b", "x = (__op_idiv(a , b))"),
        ("x = a//b//c", "x = (__op_idiv((__op_idiv(a,b)),c))"),
        ("x = 1 + a // b * c", "x = 1 + (__op_idiv(a , b)) * c"),
        ("x = 2 * a // b", "x = (__op_idiv(2 * a , b))"),
        ("x = -a // b ^ 2", "x = (__op_idiv(-a , b ^ 2))"),
        ("x = a & 0xff << 8 | 1", "x = (__op_bor((__op_band(a , (__op_shl(0xff , 8)))) , 1))"),
        ("x = a ~ ~b", "x = (__op_bxor(a , (__op_bnot(b))))"),
        ("x = ~a // 2", "x = (__op_idiv((__op_bnot(a)) , 2))"),
        ("x = a ~= b", "x = a ~= b"),
        (
            "x = f(a >> 1).y[b // 2]:m(c) // 3",
            "x = (__op_idiv(f((__op_shr(a , 1))).y[(__op_idiv(b , 2))]:m(c) , 3))",
        ),
        (
            "local function f(a) return a // 2 end y = 1",
            "local function f(a) return (__op_idiv(a , 2)) end y = 1",
        ),
        (
            "for i = 0, n // 2 do t[i] = i & 1 end",
            "for i = 0, (__op_idiv(n , 2)) do t[i] = (__op_band(i , 1)) end",
        ),
        (
            "if a // 2 == 1 then b = 3 elseif c | d > 2 then end",
            "if (__op_idiv(a , 2)) == 1 then b = 3 elseif (__op_bor(c , d)) > 2 then end",
        ),
        ("x = a -- // comment\n // b", "x = (__op_idiv(a -- // comment\n , b))"),
        (
            "x = 'a // b' .. [[ ~ ]] y = {a // 2, k = b & c}",
            "x = 'a // b' .. [[ ~ ]] y = {(__op_idiv(a , 2)), k = (__op_band(b , c))}",
        ),
        (
            "repeat local x = a // b until x | y == 0 z = 1",
            "repeat local x = (__op_idiv(a , b)) until (__op_bor(x , y)) == 0 z = 1",
        ),
        ("x = (a) // (b)", "x = (__op_idiv((a) , (b)))"),
        ("x = #t // 2", "x = (__op_idiv(#t , 2))"),
        ("x = a & 0x1FFFFFFFF000", "x = (__op_band(a , 0x1FFFFFFFF000))"),
    ] {
        assert_eq!(rewritten(source), expected, "{source}");
    }
}

#[test]
fn literals_have_64_bits() {
    for (source, expected) in [
        ("x = 0xffffffffffffffff", "x = (-1)"),
        ("x = a & 0xFFFFFFFFFFFFF000", "x = (__op_band(a , (-4096)))"),
        ("x = a & 0x7fffffffffffffff", "x = (__op_band(a , \"0x7fffffffffffffff\"))"),
        ("x = ~9223372036854775807", "x = (__op_bnot(\"0x7fffffffffffffff\"))"),
        (
            "M = 0x7fffffffffffffff x = a | M",
            "M = (__op_bor(\"0x7fffffffffffffff\",0)) x = (__op_bor(a , M))",
        ),
        ("x = 0x7fffffffffffffff", "x = 0x7fffffffffffffff"),
        ("x = 1e300 // 0x1p4", "x = (__op_idiv(1e300 , 0x1p4))"),
    ] {
        assert_eq!(rewritten(source), expected, "{source}");
    }
}

#[test]
fn everything_that_depends_on_the_type_of_a_number_becomes_a_call() {
    for (source, expected) in [
        ("x = -a^2 + b%c", "x = (add((unm((pow(a,2)))) , (mod(b,c))))"),
        ("x = 1.0 + 0.5 < 4294967296", "x = (add((literal(\"1.0\")) , 0.5)) < (literal(\"4294967296\"))"),
        ("t[i+1] = { [k] = t[1], u['a'] }", "t[(key((add(i,1))))] = { [(key(k))] = t[1], u['a'] }"),
        ("for i=a,f()do end", "for i in range(a,f(),1)do end"),
        ("for i=1,n-1 do end", "for i=1,(limit((sub(n,1)))) do end"),
        ("for i = a, 1, -1 do end", "for i  in range( a, 1, (unm(1)) )do end"),
        ("for k, v in f(a * 2) do end", "for k, v in f((mul(a , 2))) do end"),
        ("x += 1", "x + = 1"),
        ("for i = 1 do end", "for i = 1 do end"),
        ("x = t[]", "x = t[]"),
    ] {
        let made = rewrite(source.as_bytes(), Scope::Numbers);
        assert_eq!(String::from_utf8_lossy(&made).replace("__op_", ""), expected, "{source}");
    }
}

#[test]
fn everything_that_luajit_compiles_is_translated() {
    let nested = format!("x = {}a & b{}", "(".repeat(190), ")".repeat(190));
    assert!(!rewritten(&nested).contains('&'));
}

#[test]
fn invalid_lua_is_unchanged() {
    for source in ["x = a // ", "end x = a // b", "f(a // b", "x = [[ a // b", "function f( a // b"] {
        let made = rewritten(source);
        assert!(made == source || made.contains("//"), "{source}: {made}");
    }
    let deep = format!("x = {}a // b{}", "(".repeat(800), ")".repeat(800));
    assert_eq!(rewritten(&deep), deep);
    assert_eq!(rewritten("#!/usr/sbin/nbdkit lua\nx = a // b"), "\nx = (__op_idiv(a , b))");
}
