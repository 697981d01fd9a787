/* Assigns the hashes and printed numbers that keys.h describes. */

#include "lj_obj.h"
#include "lj_gc.h"
#include "lj_state.h"
#include "lj_str.h"
#include "lj_tab.h"

#define HAS_ROOM_FOR_HASH(type, before, after) \
  LJ_STATIC_ASSERT(offsetof(type, before) < offsetof(GCstr, sid) && offsetof(type, after) >= offsetof(GCstr, hash))
HAS_ROOM_FOR_HASH(GCtab, colo, array);
HAS_ROOM_FOR_HASH(GCfuncL, nupvalues, env);
HAS_ROOM_FOR_HASH(GCudata, unused2, env);
HAS_ROOM_FOR_HASH(lua_State, status, glref);
LJ_STATIC_ASSERT(offsetof(GCcdata, ctypeid) < offsetof(GCstr, sid) && sizeof(GCcdata) >= offsetof(GCstr, hash));

static LJ_AINLINE void sip_round(uint64_t v[4]) {
  v[0] += v[1]; v[1] = lj_rol(v[1], 13) ^ v[0]; v[0] = lj_rol(v[0], 32);
  v[2] += v[3]; v[3] = lj_rol(v[3], 16) ^ v[2];
  v[0] += v[3]; v[3] = lj_rol(v[3], 21) ^ v[0];
  v[2] += v[1]; v[1] = lj_rol(v[1], 17) ^ v[2]; v[2] = lj_rol(v[2], 32);
}

static LJ_AINLINE void sip_absorb(uint64_t v[4], uint64_t word) {
  v[3] ^= word;
  sip_round(v);
  v[0] ^= word;
}

/* SipHash-1-3 (Aumasson and Bernstein), so that nobody can make keys collide without knowing the seed. */
LUA_API uint64_t splay_siphash(const uint64_t seed[2], const void *data, size_t length) {
  uint64_t v[4] = {
    seed[0] ^ 0x736f6d6570736575, seed[1] ^ 0x646f72616e646f6d,
    seed[0] ^ 0x6c7967656e657261, seed[1] ^ 0x7465646279746573,
  };
  const uint8_t *bytes = data;
  uint64_t word;
  size_t at;
  for (at = 0; at + 8 <= length; at += 8) {
    memcpy(&word, bytes + at, 8);
    sip_absorb(v, word);
  }
  for (word = (uint64_t)length << 56; at < length; at++) word |= (uint64_t)bytes[at] << (at % 8 * 8);
  sip_absorb(v, word);
  v[2] ^= 0xff;
  sip_round(v);
  sip_round(v);
  sip_round(v);
  return v[0] ^ v[1] ^ v[2] ^ v[3];
}

/* Gives a string or an object its hash, because it's about to become a key for the first time. */
void splay_assign_hash(global_State *g, cTValue *key) {
  uint64_t hash;
  if (tvisstr(key)) {
    hash = splay_siphash(g->keys.seed, strVdata(key), strV(key)->len);
  } else {
    uint64_t number = ++g->keys.counters->keys;
    hash = splay_siphash(g->keys.seed, &number, sizeof(number));
  }
  /* No table is large enough to use the top bit, which keeps the hash from being 0 or a special value. */
  splay_hash(gcV(key)) = (uint32_t)hash | 0x80000000u;
}

static LJ_AINLINE int has_string_with_hash(Node *slot, uint32_t hash) {
  return tvisstr(&slot->key) && strV(&slot->key)->sid == hash;
}

/* Replaces the string in an empty slot by its hash, so that the collector can free it. Returns 0 if the string has to stay,
 * because another one in the table has the same hash, and the two could then swap their slots. */
int splay_forget_string(GCtab *t, Node *slot) {
  uint32_t hash = strV(&slot->key)->sid;
  Node *other;
  for (other = hashmask(t, hash); other; other = nextnode(other)) {
    if (other != slot && has_string_with_hash(other, hash)) return 0;
  }
  slot->key.u64 = splay_dead_key(hash);
  return 1;
}

/* Puts a string that isn't in the table into the empty slot with its hash, if there is one, and returns that slot's value.
 * It makes no difference whether the collector has already freed the slot's previous string. */
TValue *splay_return_to_slot(lua_State *L, GCtab *t, cTValue *key) {
  uint32_t hash = strV(key)->sid;
  Node *slot;
  for (slot = hashmask(t, hash); slot; slot = nextnode(slot)) {
    if (tvisnil(&slot->val) && (slot->key.u64 == splay_dead_key(hash) || has_string_with_hash(slot, hash))) {
      slot->key.u64 = key->u64;
      lj_gc_anybarriert(L, t);
      return &slot->val;
    }
  }
  return NULL;
}

/* Returns the table that maps the running instance's printed objects to their numbers. The registry has it under
 * `-instance`. Nothing here runs the collector, which would shrink the buffer of `string.format`. */
static GCtab *printed_objects(lua_State *L) {
  GCtab *registry = tabV(registry(L));
  TValue key, *entry;
  setnumV(&key, -(lua_Number)G(L)->keys.counters->instance);
  entry = lj_tab_set(L, registry, &key);
  if (!tvistab(entry)) {
    GCtab *printed = lj_tab_new(L, 0, 1);
    splay_hash(printed) = SPLAY_HASH_BY_ADDRESS;
    setgcref(printed->metatable, obj2gco(printed));
    setstrV(L, lj_tab_setstr(L, printed, lj_str_newlit(L, "__mode")), lj_str_newlit(L, "k"));
    printed->nomm = 0;
    settabV(L, entry, printed);
    lj_gc_anybarriert(L, registry);
  }
  return tabV(entry);
}

/* Returns the number to print for a value, instead of `address`. */
const void *splay_identity(lua_State *L, cTValue *value, const void *address) {
  SplayCounters *counters = G(L)->keys.counters;
  TValue *number;
  if (!tvisgcv(value) || counters->instance == 0) return address;
  number = lj_tab_set(L, printed_objects(L), value);
  if (tvisnil(number)) setnumV(number, (lua_Number)counters->instance * 0x1000000 + ++counters->printed);
  return (const void *)(uintptr_t)numV(number);
}

/* The rest is declared and described in src/keys.rs. */

LUA_API const void *splay_identity_of_top(lua_State *L) {
  return splay_identity(L, L->top - 1, lj_obj_ptr(G(L), L->top - 1));
}

LUA_API SplayKeys *splay_keys(lua_State *L) {
  return &G(L)->keys;
}

LUA_API _Bool splay_set_hash_of_top(lua_State *L, uint32_t hash) {
  GCobj *object = gcV(L->top - 1);
  if (splay_hash(object) != 0) return 0;
  splay_hash(object) = hash;
  return 1;
}

LUA_API void splay_copy_keys_of_top(lua_State *L) {
  GCtab *original = tabV(L->top - 1), *copy;
  lj_gc_check(L);
  copy = lj_tab_dup(L, original);
  if (splay_hash(original) == SPLAY_HASH_SHARED) splay_hash(copy) = SPLAY_HASH_SHARED;
  settabV(L, L->top, copy);
  incr_top(L);
}
