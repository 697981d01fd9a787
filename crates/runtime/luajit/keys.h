/* Makes the layout of a table, and so the order of `pairs`, depend only on what the program has done to it.
 *
 * Stock LuaJIT places a string key by the number of strings that the state created before it, and an object by its
 * address. One extra allocation anywhere can then reorder every table. Here, every string and object has a 32-bit hash,
 * which is 0 until it first becomes a key. It can't be in any table before that, so lookups don't need to check.
 *
 *  - A string's hash comes from its contents.
 *  - An object's hash comes from a counter of the objects that have become keys.
 *
 * Both are keyed with the state's seed, which is secret except in simulations.
 *
 * A removed key keeps its slot until the table is rebuilt, and gets it back if it returns. An equal string can return
 * long after the collector has freed the first one, so the slot then remembers the string's hash.
 *
 * Printing an object shows a number from a second counter instead of its address, so printing reorders nothing.
 * Instances that share a state each have their own counters.
 *
 * luajit.patch connects LuaJIT to this file and to keys.c. */

#ifndef SPLAY_KEYS_H
#define SPLAY_KEYS_H

/* `Counters` in src/keys.rs has the same layout. */
typedef struct SplayCounters {
  /* Objects that have become keys. */
  uint32_t keys;
  /* Objects that have been printed. */
  uint32_t printed;
  /* Chooses the range of printed numbers, because some programs use `tostring {}` as a name that no other node has. If
   * it's 0, objects show their addresses. */
  uint32_t instance;
} SplayCounters;

/* Part of global_State. */
typedef struct SplayKeys {
  uint64_t seed[2];
  /* The counters of the running instance, or `own`. */
  SplayCounters *counters;
  SplayCounters own;
  /* The hash that new functions start with: 0 or SPLAY_HASH_SHARED. */
  uint32_t function_hash;
  /* The seed was given, rather than drawn in secret. */
  uint32_t is_simulated;
  /* A function that is the same as `next`, except for tables with this metatable. Loops can treat it as `next`. */
  const void *next_wrapper, *wrapped_metatable;
} SplayKeys;

/* The hash of an object that several instances may use. Any counter would give it a hash that depends on which of them
 * came first. There are few of these objects, so it doesn't matter that they collide. */
#define SPLAY_HASH_SHARED 1u

/* The hash of an internal table that places objects by address, so that storing them advances no counter. Nothing may
 * depend on the order of such a table. The compiler gives up on code that indexes one, but doesn't guard against meeting
 * one later, so a Lua expression that indexes these tables must never get an ordinary one. */
#define SPLAY_HASH_BY_ADDRESS 2u

/* Strings already have a field here, and all other keys have padding. */
#define splay_hash(object) (((GCobj *)(object))->str.sid)

/* What a slot holds once the collector has freed its key: a string's hash, or 0 for an object. This is a light userdata in
 * the last segment, which no value equals. */
#define splay_dead_key(hash) ((uint64_t)(LJ_KEYINDEX - 1) << 32 | (hash))

/* A letter for the mode of `lua_loadx`: the main chunk makes no tail calls, so that its locals last as long as the program
 * runs (see frames.c). */
#define SPLAY_MODE_PROGRAM 'P'

/* A `pairs` loop continues from its last slot if its iterator is `next`, and from its last key otherwise. The two differ
 * once keys are added. Stock LuaJIT switches a loop to keys for good when it first meets another iterator, which would let one
 * instance change the others. Here each pass through the loop chooses for itself, and the compiler leaves mixed loops alone.
 * This tells whether the ITERL at `pc` ends such a loop. */
#define splay_ends_walk(pc) \
  ((bc_op(*(pc)) == BC_ITERL || bc_op(*(pc)) == BC_IITERL) && bc_op((pc)[bc_j(*(pc))]) == BC_ISNEXT)

/* In a simulation, the compiler skips the few optimizations that can give a different result from the interpreter. */
#define splay_must_match_interpreter(J) (J2G(J)->keys.is_simulated)

#endif
