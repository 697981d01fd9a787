/* The interpreter's half of src/sandbox: it counts its own work, and no result depends on an address or a clock. */

#include <stdint.h>
#include <string.h>

#include "llimits.h"

/* Mirrored by `Counters` in src/ffi.rs. Outside a sandbox, the ticks never run out and the zone is all of memory. */
typedef struct {
  int64_t ticks;
  size_t zone_base, zone_bytes;
} l53_Counters;

#define L53_LOCAL __thread __attribute__((visibility("hidden"), tls_model("initial-exec")))
extern L53_LOCAL l53_Counters l53_local;

#ifdef lapi_c
L53_LOCAL l53_Counters l53_local = {INT64_MAX, 0, SIZE_MAX};
l53_Counters *l53_counters(void) { return &l53_local; }
unsigned int l53_seed(const char *addresses, size_t length, unsigned int time) { return 0; }
#endif

/* Determinism ---------------------------------------------------------------------------------------------------- */

/* Lua hashes and prints offsets into the zone instead of addresses. Built-in functions lie outside it, and get 0. */
static inline size_t l53_offset(size_t address) {
  size_t offset = address - l53_local.zone_base;
  return offset < l53_local.zone_bytes ? offset : 0;
}
#undef point2uint
#define point2uint(p) ((unsigned int)l53_offset((size_t)(p)))
#undef lua_pointer2str
#define lua_pointer2str(buffer, size, p) snprintf(buffer, size, "0x%08zx", l53_offset((size_t)(p)))

/* The only hash in lstate.c derives the seed of all string hashes. */
#ifdef lstate_c
#define luaS_hash l53_seed
#endif

#define l_randomizePivot() 0x9e3779b9u

/* Memory --------------------------------------------------------------------------------------------------------- */

/* String buffers call the allocator directly. Like any other block, they should collect garbage before giving up. */
#ifdef lauxlib_c
#include "lmem.h"
#define allocf(data, block, old_size, new_size) luaM_realloc_(L, block, old_size, new_size)
#endif

/* With half of Lua's usual stack, endless recursion raises an ordinary error before it has used 64 MiB. */
#ifdef ldo_c
#undef LUAI_MAXSTACK
#define LUAI_MAXSTACK (l53_local.zone_base ? 500000 : 1000000)
#endif

/* Work ----------------------------------------------------------------------------------------------------------- */

/* Lua's count hook misses finalizers and everything that loops in C, such as a backtracking pattern or
   `table.move(t, 1, 1 << 60, 2)`. So every iteration of every loop in the interpreter costs a tick instead. The virtual
   machine's `for (;;)` iterates once for each instruction, and the table library once for each element. Both cost a
   whole step. */
#define L53_STEP_TICKS 16
#if defined(lvm_c)
#define L53_LOOP_TICKS(header) (sizeof(header) == sizeof(";;") ? L53_STEP_TICKS : 1)
#elif defined(ltablib_c)
#define L53_LOOP_TICKS(header) L53_STEP_TICKS
#else
#define L53_LOOP_TICKS(header) 1
#endif

/* Grants more ticks, or abandons the run. */
__attribute__((cold)) void l53_refill(void);

static inline __attribute__((always_inline)) void l53_charge(int64_t ticks) {
  if (__builtin_expect((l53_local.ticks -= ticks) < 0, 0)) l53_refill();
}

#define while(...) while (l53_charge(L53_LOOP_TICKS(#__VA_ARGS__)), __VA_ARGS__)
#define for(...) for (__VA_ARGS__) if (l53_charge(L53_LOOP_TICKS(#__VA_ARGS__)), 0) {} else

/* The pattern matcher recurses and jumps, but passes a switch for every item and every character that it tries. A plain
   search loops inside memchr. */
#ifdef lstrlib_c
#define switch(value) switch (l53_charge(L53_STEP_TICKS / 2), value)

static inline const void *l53_memchr(const char *text, int byte, size_t length) {
  const char *found = memchr(text, byte, length);
  l53_charge((found ? (size_t)(found - text) : length) / 16);
  return found;
}
#undef memchr
#define memchr l53_memchr
#endif
