/* Lists the globals that a compiled chunk uses. Lua's public interface has no access to instructions. */

#include <string.h>

#include "lobject.h"
#include "lopcodes.h"

typedef void (*l53_Visitor)(void *data, const char *name, int is_assigned);

static void visit_function(const Proto *function, l53_Visitor visit, void *data) {
  /* Only the first 256 constants fit into an operand. The others are loaded into a register first. */
  const TValue *loaded[MAXARG_A + 1] = {0};
  for (int at = 0; at < function->sizecode; at++) {
    Instruction instruction = function->code[at];
    OpCode operation = GET_OPCODE(instruction);
    if (operation == OP_LOADK) loaded[GETARG_A(instruction)] = &function->k[GETARG_Bx(instruction)];
    if (operation != OP_GETTABUP && operation != OP_SETTABUP) continue;
    int is_assigned = operation == OP_SETTABUP;
    const TString *table = function->upvalues[is_assigned ? GETARG_A(instruction) : GETARG_B(instruction)].name;
    int operand = is_assigned ? GETARG_B(instruction) : GETARG_C(instruction);
    const TValue *key = ISK(operand) ? &function->k[INDEXK(operand)] : loaded[operand];
    if (table && strcmp(getstr(table), "_ENV") == 0 && key && ttisstring(key)) {
      visit(data, getstr((TString *)gcvalue(key)), is_assigned);
    }
  }
  for (int inner = 0; inner < function->sizep; inner++) visit_function(function->p[inner], visit, data);
}

void l53_visit_globals(const LClosure *chunk, l53_Visitor visit, void *data) {
  visit_function(chunk->p, visit, data);
}
