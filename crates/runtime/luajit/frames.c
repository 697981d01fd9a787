/* Reaches the local variables of a waiting coroutine, in a form that outlives the coroutine.
 *
 * A prompt and the `where` of a fault can use the locals of a program's file. A large simulation can't afford a coroutine for
 * each main chunk, so it saves the variables in an array and lets the chunk return. A variable that a closure uses can still
 * change after that, so the array holds its upvalue rather than its value. Only `debug.getregistry` can show such an array
 * to a program.
 *
 * src/frames.rs declares and describes these functions. */

#include "lj_obj.h"
#include "lj_bc.h"
#include "lj_debug.h"
#include "lj_frame.h"
#include "lj_gc.h"
#include "lj_state.h"

LUA_API const void *splay_last_call(lua_State *coroutine, int level) {
  int size;
  cTValue *frame = lj_debug_frame(coroutine, level, &size);
  const BCIns *call, *next;
  if (!frame || size == 0 || !isluafunc(frame_func(frame)) || !frame_islua(frame + size)) return NULL;
  next = frame_pc(frame + size);
  call = next - 1;
  if (bc_op(*call) != BC_CALL && bc_op(*call) != BC_CALLM) return NULL;
  if (bc_op(*next) == BC_UCLO) next += 1 + bc_j(*next);
  return bc_op(*next) == BC_RET0 || bc_op(*next) == BC_RETM ? call : NULL;
}

LUA_API void splay_save_variables(lua_State *L, int first, lua_State *coroutine, int level, int count) {
  int size;
  cTValue *base = lj_debug_frame(coroutine, level, &size) + 1;
  GCtab *array = tabV(L->top - 1);
  GCobj *open;
  lj_assertL((uint32_t)(first + count) <= array->asize, "the array of variables is too short");
  memcpy(arrayslot(array, first), base, count * sizeof(TValue));
  for (open = gcref(coroutine->openupval); open; open = gcnext(open)) {
    ptrdiff_t number = uvval(gco2uv(open)) - base;
    if (number < 0 || number >= count) continue;
    if (isdead(G(L), open)) flipwhite(open);
    setgcV(L, arrayslot(array, first + number), open, LJ_TUPVAL);
  }
  lj_gc_anybarriert(L, array);
}

LUA_API void splay_push_variable(lua_State *L, int array, int index) {
  cTValue *variable = arrayslot(tabV(index2adr(L, array)), index);
  copyTV(L, L->top, itype(variable) == LJ_TUPVAL ? uvval(gco2uv(gcV(variable))) : variable);
  incr_top(L);
}

LUA_API void splay_bind_variable(lua_State *L, int function, int upvalue, int array, int index) {
  cTValue *variable = arrayslot(tabV(index2adr(L, array)), index);
  if (itype(variable) == LJ_TUPVAL) {
    GCfunc *closure = funcV(index2adr(L, function));
    setgcref(closure->l.uvptr[upvalue - 1], gcV(variable));
    lj_gc_objbarrier(L, closure, gcV(variable));
  } else {
    splay_push_variable(L, array, index);
    lua_setupvalue(L, function, upvalue);
  }
}
