//! Makes `^`, `math.exp` and the other inexact functions give the same bits on every machine.
//!
//! C libraries round these functions in their own ways, and glibc even picks its code by the processor. One different bit is
//! enough to send a simulation another way. So this module defines the C library's functions itself, with `pxfm`, which rounds
//! correctly: there is only one right answer, and it's nearly always the one that glibc gives.
//!
//! The linker prefers these definitions for the whole program. That covers LuaJIT's interpreter, its compiler and its constant
//! folding, and also Rust's `f64::ln` and its relatives, with which the simulator draws its delays.
//!
//! The price is a slower `^`.

macro_rules! define {
    ($($name:ident($($argument:ident),+) = $portable:ident;)+) => {
        $(
            #[unsafe(no_mangle)]
            extern "C" fn $name($($argument: f64),+) -> f64 {
                pxfm::$portable($($argument),+)
            }
        )+
    };
}

define! {
    acos(x) = f_acos;
    asin(x) = f_asin;
    atan(x) = f_atan;
    atan2(y, x) = f_atan2;
    cos(x) = f_cos;
    cosh(x) = f_cosh;
    exp(x) = f_exp;
    exp2(x) = f_exp2;
    expm1(x) = f_expm1;
    hypot(x, y) = f_hypot;
    log(x) = f_log;
    log10(x) = f_log10;
    log1p(x) = f_log1p;
    log2(x) = f_log2;
    pow(x, y) = f_pow;
    sin(x) = f_sin;
    sinh(x) = f_sinh;
    tan(x) = f_tan;
    tanh(x) = f_tanh;
}

/// Compilers call this when code needs both results for one angle.
#[unsafe(no_mangle)]
extern "C" fn sincos(x: f64, sine: &mut std::mem::MaybeUninit<f64>, cosine: &mut std::mem::MaybeUninit<f64>) {
    sine.write(pxfm::f_sin(x));
    cosine.write(pxfm::f_cos(x));
}

/// Makes the linker take this module before it looks in the C library.
#[used]
static ANCHOR: extern "C" fn(f64) -> f64 = exp;
