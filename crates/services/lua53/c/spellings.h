/* The interpreter's half of src/spellings.rs and src/file_names.rs: it reports the floats that it turns into text, and
   asks which file a name stands for. */

#include <stdio.h>

#ifdef lobject_c
void l53_note_float(double number);
#undef lua_number2str
#define lua_number2str(buffer, size, number) (l53_note_float(number), snprintf(buffer, size, LUA_NUMBER_FMT, number))
#endif

#if defined(liolib_c) || defined(loslib_c) || defined(lauxlib_c)
const char *l53_file_name(lua_State *L, const char *name, int must_exist);
#define fopen(name, mode) fopen(l53_file_name(L, name, (mode)[0] == 'r'), mode)
#define freopen(name, mode, file) freopen(l53_file_name(L, name, 1), mode, file)
#define remove(name) remove(l53_file_name(L, name, 1))
#define rename(old, new) rename(l53_file_name(L, old, 1), l53_file_name(L, new, 0))
#endif
