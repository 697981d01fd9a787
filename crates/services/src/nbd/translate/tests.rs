//! Tests of the translation, by its text.

use super::*;

fn rewritten(source: &str) -> String {
    rewrite(source.as_bytes()).map_or(source.to_owned(), |made| String::from_utf8(made.source).expect("text"))
}

#[test]
fn operators_become_calls() {
    for (source, expected) in [
        ("x = a // b", "x = (__op.idiv(a , b))"),
        ("x = a//b//c", "x = (__op.idiv((__op.idiv(a,b)),c))"),
        ("x = 1 + a // b * c", "x = (__op.add(1 , (__op.mul((__op.idiv(a , b)) , c))))"),
        ("x = 2 * a // b", "x = (__op.idiv((__op.mul(2 , a)) , b))"),
        ("x = -a // b ^ 2", "x = (__op.idiv(-a , b ^ 2))"),
        ("x = a & 0xff << 8 | 1", "x = (__op.bor((__op.band(a , (__op.shl(0xff , 8)))) , 1))"),
        ("x = a ~ ~b", "x = (__op.bxor(a , (__op.bnot(b))))"),
        ("x = ~a // 2", "x = (__op.idiv((__op.bnot(a)) , 2))"),
        ("x = a ~= b", "x = a ~= b"),
        (
            "x = f(a >> 1).y[b // 2]:m(c) // 3",
            "x = (__op.idiv(f((__op.shr(a , 1))).y[(__op.idiv(b , 2))]:m(c) , 3))",
        ),
        (
            "local function f(a) return a // 2 end y = 1",
            "local function f(a) return (__op.idiv(a , 2)) end y = 1",
        ),
        (
            "for i = 0, n // 2 do t[i] = i & 1 end",
            "for i = 0, (__op.idiv(n , 2)) do t[i] = (__op.band(i , 1)) end",
        ),
        (
            "if a // 2 == 1 then b = 3 elseif c | d > 2 then end",
            "if (__op.idiv(a , 2)) == 1 then b = 3 elseif (__op.bor(c , d)) > 2 then end",
        ),
        ("x = a -- // comment\n // b", "x = (__op.idiv(a -- // comment\n , b))"),
        (
            "x = 'a // b' .. [[ ~ ]] y = {a // 2, k = b & c}",
            "x = (__op.text('a // b')) .. (__op.text([[ ~ ]])) y = {(__op.idiv(a , 2)), k = (__op.band(b , c))}",
        ),
        (
            "repeat local x = a // b until x | y == 0 z = 1",
            "repeat local x = (__op.idiv(a , b)) until (__op.bor(x , y)) == 0 z = 1",
        ),
        ("x = (a) // (b)", "x = (__op.idiv((a) , (b)))"),
        ("x = #t // 2", "x = (__op.idiv(#t , 2))"),
        ("x = a & 0x1FFFFFFFF000", "x = (__op.band(a , 0x1FFFFFFFF000))"),
    ] {
        assert_eq!(rewritten(source), expected, "{source}");
    }
}

#[test]
fn literals_have_64_bits() {
    for (source, expected) in [
        ("x = 0xffffffffffffffff", "x = (-1)"),
        ("x = a & 0xFFFFFFFFFFFFF000", "x = (__op.band(a , (-4096)))"),
        ("x = a & 0x7fffffffffffffff", "x = (__op.band(a , \"0x7fffffffffffffff\"))"),
        ("x = ~9223372036854775807", "x = (__op.bnot(\"0x7fffffffffffffff\"))"),
        (
            "M = 0x7fffffffffffffff x = a | M",
            "M = (__op.bor(\"0x7fffffffffffffff\",0)) x = (__op.bor(a , M))",
        ),
        ("x = 0x7fffffffffffffff", "x = 0x7fffffffffffffff"),
        ("x = 1e300 // 0x1p4", "x = (__op.idiv(1e300 , 0x1p4))"),
    ] {
        assert_eq!(rewritten(source), expected, "{source}");
    }
}

#[test]
fn arithmetic_concatenation_and_methods_become_calls() {
    for (source, expected) in [
        ("x = a*1e9 + b%c", "x = (add(a*1e9 , b%c))"),
        ("x = a..b+1 ..c", "x = (text(a))..(text((add(b,1)))) ..(text(c))"),
        ("f() t.s:sub(2):find(p)", "f()  receiver(t.s:sub(2)):find(p)"),
        ("function t:close() end", "function t:close() end"),
        ("x = 2^63 - 1", "x = 2^63 - 1"),
        ("x += 1", "x += 1"),
    ] {
        assert_eq!(rewritten(source).replace("__op.", ""), expected, "{source}");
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
    assert_eq!(rewritten("#!/usr/sbin/nbdkit lua\nx = a // b"), "\nx = (__op.idiv(a , b))");
}
