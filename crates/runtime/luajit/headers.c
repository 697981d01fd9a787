/* Extracts the offsets and constants that the runtime needs from LuaJIT's headers.
 *
 * build.rs compiles this file to assembly, where each value appears as a line of Rust. Nothing is executed, so this also works
 * when cross-compiling. */

/* The structure of a file is declared here, not in a header. */
#include "lib_io.c"
#include "lj_bcdump.h"
#include "lj_debug.h"
#include "lj_frame.h"

#if !LJ_GC64
#error "SPLAY needs LuaJIT's 64-bit memory layout"
#endif

#define EMIT(type, name, value) \
  __asm__ volatile("\n.ascii \"rust: pub const " name ": " type " = %c0;\"" : : "i"((int)(value)));
#define CONSTANT(type, name) EMIT(#type, #name, name)
#define FIELD(structure, field) EMIT("usize", #structure "_" #field, offsetof(structure, field))
#define SIZE(structure) EMIT("usize", #structure "_SIZE", sizeof(structure))
#define OPCODE(name, a, b, c, metamethod) EMIT("u8", #name, BC_##name)

void extract(void) {
  BCDEF(OPCODE)

  EMIT("u32", "POINTER_BITS", __builtin_popcountll(LJ_GCVMASK))
  CONSTANT(u8, LJ_GC_FIXED) CONSTANT(u64, FRAME_TYPE) CONSTANT(i64, LJ_TNIL)
  CONSTANT(i64, LJ_TFALSE) CONSTANT(i64, LJ_TTRUE) CONSTANT(i64, LJ_TLIGHTUD) CONSTANT(i64, LJ_TSTR)
  CONSTANT(i64, LJ_TTHREAD) CONSTANT(i64, LJ_TFUNC) CONSTANT(i64, LJ_TTAB) CONSTANT(i64, LJ_TUDATA)
  CONSTANT(i64, LJ_TNUMX)
  CONSTANT(u8, LJ_GC_WHITES) CONSTANT(i64, LJ_TUPVAL)
  CONSTANT(u8, UDTYPE_IO_FILE) CONSTANT(u8, LJ_GC_FINALIZED) CONSTANT(u32, IOFILE_TYPE_STDF)
  CONSTANT(u64, FRAME_CONT) CONSTANT(u64, FRAME_TYPEP)
  CONSTANT(usize, FORL_EXT)
  CONSTANT(u8, VARNAME__MAX) CONSTANT(u16, PROTO_UV_LOCAL)
  CONSTANT(i32, LUA_GCISRUNNING) CONSTANT(u64, BCDUMP_F_STRIP)
  CONSTANT(u8, FF_C)
  CONSTANT(i32, LUA_MINSTACK) CONSTANT(i32, LUAI_MAXCSTACK)
  CONSTANT(u64, BCDUMP_KGC_TAB) CONSTANT(u64, BCDUMP_KGC_I64) CONSTANT(u64, BCDUMP_KGC_U64)
  CONSTANT(u64, BCDUMP_KGC_COMPLEX) CONSTANT(u64, BCDUMP_KGC_STR) CONSTANT(u64, BCDUMP_KTAB_INT)
  CONSTANT(u64, BCDUMP_KTAB_NUM) CONSTANT(u64, BCDUMP_KTAB_STR)
  CONSTANT(u8, GCSpause) CONSTANT(u8, GCSpropagate) CONSTANT(u8, GCSatomic) CONSTANT(u8, GCSsweepstring)
  CONSTANT(u8, GCSsweep) CONSTANT(u8, GCSfinalize)
  CONSTANT(u8, FF_pcall) CONSTANT(u8, FF_xpcall) CONSTANT(u8, UDTYPE__MAX) CONSTANT(usize, LJ_FR2)
  CONSTANT(isize, LJ_STACK_EXTRA)

  FIELD(lua_State, nextgc) FIELD(lua_State, glref) FIELD(lua_State, gclist) FIELD(lua_State, base)
  FIELD(lua_State, top) FIELD(lua_State, maxstack) FIELD(lua_State, stack) FIELD(lua_State, openupval)
  FIELD(lua_State, env)

  FIELD(GCtab, array) FIELD(GCtab, gclist) FIELD(GCtab, metatable) FIELD(GCtab, node) FIELD(GCtab, asize)
  FIELD(GCtab, hmask)

  FIELD(Node, val) FIELD(Node, key) FIELD(Node, next) SIZE(Node)

  FIELD(GCstr, marked) FIELD(GCstr, sid) FIELD(GCstr, hash) FIELD(GCstr, len) SIZE(GCstr)

  FIELD(GCState, total) FIELD(GCState, threshold) FIELD(GCState, currentwhite) FIELD(GCState, state)
  FIELD(GCState, sweepstr) FIELD(GCState, root) FIELD(GCState, sweep) FIELD(GCState, gray) FIELD(GCState, debt)
  FIELD(GCState, estimate)

  FIELD(GChead, nextgc) FIELD(GChead, marked) FIELD(GChead, gct) FIELD(GChead, gclist)

  FIELD(GCfuncL, marked) FIELD(GCfuncL, ffid) FIELD(GCfuncL, nupvalues) FIELD(GCfuncL, env) FIELD(GCfuncL, gclist)
  FIELD(GCfuncL, pc) FIELD(GCfuncL, uvptr)

  FIELD(GCupval, immutable) FIELD(GCupval, v)

  FIELD(GCproto, framesize) FIELD(GCproto, sizebc) FIELD(GCproto, gclist) FIELD(GCproto, k) FIELD(GCproto, uv)
  FIELD(GCproto, sizekgc) FIELD(GCproto, sizekn) FIELD(GCproto, sizeuv) FIELD(GCproto, chunkname)
  FIELD(GCproto, firstline) FIELD(GCproto, lineinfo) FIELD(GCproto, uvinfo) FIELD(GCproto, varinfo) SIZE(GCproto)

  FIELD(GCudata, nextgc) FIELD(GCudata, marked) FIELD(GCudata, udtype) FIELD(GCudata, len) FIELD(GCudata, metatable)
  SIZE(GCudata)

  FIELD(IOFileUD, fp) FIELD(IOFileUD, type) SIZE(IOFileUD)

  CONSTANT(u32, SPLAY_HASH_SHARED) CONSTANT(u32, SPLAY_HASH_BY_ADDRESS)
  FIELD(SplayCounters, keys) FIELD(SplayCounters, printed) FIELD(SplayCounters, instance) SIZE(SplayCounters)
  FIELD(SplayKeys, counters) FIELD(SplayKeys, own) FIELD(SplayKeys, function_hash) FIELD(SplayKeys, next_wrapper)
  SIZE(SplayKeys)

  FIELD(global_State, gc) FIELD(global_State, attempted_traces) SIZE(PRNGState)
}
