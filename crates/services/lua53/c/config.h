/* Configures Lua 5.3 without patching it. lua.h includes this file into each of Lua's source files, which identify
   themselves with macros such as `lvm_c`. The functions that are only declared here are written in Rust. */

#include "symbols.h"

/* Errors unwind the stack, so that the destructors of Rust frames run (src/unwind.rs). Coroutines never contain Rust
   frames and throw at every yield, so they keep the much faster longjmp. */
void l53_try(void (*body)(lua_State *, void *), lua_State *L, void *data);
__attribute__((noreturn)) void l53_throw(int is_out_of_memory);
#define luai_jmpbuf jmp_buf
#define LUAI_THROW(L, c) (L == G(L)->mainthread ? l53_throw((c)->status == LUA_ERRMEM) : _longjmp((c)->b, 1))
#define LUAI_TRY(L, c, body) if (L == G(L)->mainthread) l53_try(f, L, ud); else if (_setjmp((c)->b) == 0) { body }

/* Lua allows 200 nested C calls. With the usual buffer of 8 KiB in each, they would fill a thread's stack. */
#undef LUAL_BUFFERSIZE
#define LUAL_BUFFERSIZE 1024

#ifdef loadlib_c
#include <dlfcn.h>
void *l53_dlopen(const char *path, int flags);
#define dlopen l53_dlopen

/* Modules are also found where Debian and Fedora install them. */
#define L53_QUOTE(word) #word
#define L53_MULTIARCH(architecture) "/usr/lib/" L53_QUOTE(architecture) "-linux-gnu/lua/5.3/"
#define L53_SOURCES(folder) folder "?.lua;" folder "?/init.lua"
#undef LUA_PATH_DEFAULT
#define LUA_PATH_DEFAULT \
  L53_SOURCES(LUA_LDIR) ";" L53_SOURCES(LUA_CDIR) ";" L53_SOURCES("/usr/share/lua/5.3/") ";" L53_SOURCES("./")
#undef LUA_CPATH_DEFAULT
#define LUA_CPATH_DEFAULT \
  LUA_CDIR "?.so;" L53_MULTIARCH(L53_ARCHITECTURE) "?.so;/usr/lib/lua/5.3/?.so;/usr/lib64/lua/5.3/?.so;" \
  LUA_CDIR "loadall.so;./?.so"
#endif

#include "spellings.h"

#include "sandbox.h"
