/* Lets one hook see the address of each instruction, which LuaJIT's own hooks don't get. Explanations decode the
 * instruction, and the profiler finds its line. build.rs includes this file before each source. */
#ifdef __ASSEMBLER__
#define lj_dispatch_ins splay_dispatch_instruction
#else
struct lua_State;
struct lua_Debug;
typedef void (*splay_hook)(struct lua_State *, struct lua_Debug *);
extern splay_hook lua_gethook(struct lua_State *);
extern __attribute__((visibility("hidden"))) void lj_dispatch_ins(struct lua_State *, const unsigned *);

/* The hook that gets the address of the next instruction instead of a lua_Debug. */
__attribute__((weak)) splay_hook splay_instruction_hook;

__attribute__((weak, visibility("hidden"))) void splay_dispatch_instruction(struct lua_State *state, const unsigned *next) {
  splay_hook hook = splay_instruction_hook;
  if (hook && hook == lua_gethook(state)) {
    hook(state, (struct lua_Debug *)next);
  } else {
    lj_dispatch_ins(state, next);
  }
}
#endif
