// The data of a page, as the Rust code of this crate writes them. All times are microseconds since the start of the run.

/** @typedef {string | number | boolean} Value A list is a text with its values, separated by spaces. */
/** @typedef {Record<string, Value>} State */
/** @typedef {Record<string, Value | null>} Change Fields with a new value; null: the field has gone. */

/**
 * @typedef {object} NodeData
 * @property {number} number
 * @property {string | null} group
 * @property {[number, number | null][]} lives Starts and ends.
 * @property {[number, number][]} exits Times at which its program ends by itself, each with the exit status. After 0 the
 * life goes on, with the last state.
 * @property {number | null} ring Its place on a ring, from 0 to 1.
 * @property {number | string | null} id The identifier that gives it that place.
 * @property {[number, number | null][]} absences The periods for which churn has taken it offline.
 * @property {number} messages The number of messages from it or to it, in the whole run.
 * @property {[number, Change][]} changes
 */

/**
 * The number of nodes with each status, of all nodes.
 * @typedef {object} CensusData
 * @property {string} field The field of the states that is the status.
 * @property {string[]} values
 * @property {boolean} hasMore The last row counts all further values.
 * @property {number[]} times Each count is exact at its time.
 * @property {number[][]} counts Rows: nodes that are down, nodes without a status, then each value.
 * @property {number[]} offline These nodes also count as down.
 * @property {number[]} finished Nodes that have ended well. They also count in the row of their last status.
 * @property {number | null} exactUntil Up to here, each change has its time; null: in the whole run.
 */

/**
 * The number of all messages.
 * @typedef {object} Traffic
 * @property {number} interval
 * @property {{name: string, sent: number[], lost: number}[]} kinds `sent` has a count for each interval.
 */

/**
 * A call that doesn't leave at once in a packet of its own: caller, callee, start, end, packet, and its title if it shares that
 * packet. The packet is 0 if the call never gets its turn, or a connection.
 * @typedef {[number, number, number, number | null, number, string | null]} Wait
 */

/**
 * Single messages, in the order of sending.
 * @typedef {object} MessageColumns
 * @property {number[]} packet Its number in the run, minus that of the message before.
 * @property {number[]} sent The time since the message before.
 * @property {number[]} took -1: it is lost.
 * @property {number[]} waited From its arrival until the receiver reads it; -1: that never happens.
 * @property {number[]} pending Of a call's first attempt, for how long the caller waits; -1: to the end. Otherwise 0.
 * @property {number[]} timeouts The indices of the calls that time out.
 * @property {number[]} from
 * @property {number[]} to
 * @property {number[]} kind Index in `kinds`.
 * @property {number[]} title Index in `titles`.
 * @property {number[]} call Number of the remote call; -1: it is none.
 * @property {number[]} cause The packet whose receipt ran its code is N packets before it; 0: there is none.
 * @property {number[]} parent The same for the packet that it follows in its chain; 0: that is its cause.
 * @property {number[]} link How it follows from its parent: see `LINKS` in messages.js.
 * @property {number[]} chain The same for all messages of a broadcast, a lookup or an exchange; -1: unknown.
 * @property {[string, boolean, boolean][]} kinds Function or kind, whether it is an answer, and whether nodes pass on its value.
 * @property {string[]} titles Kinds with their arguments or results.
 * @property {Wait[]} waits They take the place of `pending` for their packets.
 * @property {[number, number] | null} lacksWaits In this period, some of them may be missing.
 * @property {[number, number][]} partial The chains of which some messages are missing here, each with its full size.
 * @property {[number, number] | null} whole A period of which no message is missing.
 * @property {boolean} isComplete A server's response has all messages that were asked for.
 */

/**
 * @typedef {object} Connection
 * @property {number} from
 * @property {number} to
 * @property {number} opened
 * @property {number | null} closed
 * @property {[number, number]} bytes From the side that connects, and from the other one.
 */

/**
 * @typedef {object} Fault
 * @property {number} from
 * @property {number | null} to null: it lasts to the end.
 * @property {string} kind Its name in fault scripts.
 * @property {string} text
 * @property {boolean} isOfNodes It is in nodes, and not between them.
 * @property {number} count Number of its nodes; for a fault between nodes, of its smallest side.
 * @property {number[]} nodes Those of them that the page shows.
 * @property {[number, number][]} twins Of the fault `twin`: each node, and its second instance.
 */

/** @typedef {{at: number, node: number | null, text: string}} Note A line of output, an error or a violation. */

/** @typedef {{at: number, order: number}} Moment `order` ranks the events of a history, even at one time. */

/**
 * @typedef {object} OperationData
 * @property {number} node
 * @property {string} text Its call and its result.
 * @property {Moment} called
 * @property {Moment | null} answered null: it may have taken effect at any time after its call.
 * @property {boolean} isConflicting
 */

/**
 * @typedef {object} HistoryData
 * @property {string} name
 * @property {number} total Number of all its operations.
 * @property {OperationData[]} operations The conflicting ones and their neighbours, in the order of their calls.
 */

/**
 * @typedef {object} ExplanationLine
 * @property {number} at
 * @property {"message" | "lost" | "timer" | "start" | "fault"} kind
 * @property {number[]} nodes
 * @property {string} text
 * @property {string[]} changes
 * @property {number[]} messages Their packets.
 */

/** @typedef {{lines: ExplanationLine[], difference: string[]}} Explanation */

/**
 * See docs/tasks/debugging.md.
 * @typedef {object} Words
 * @property {string | null} title
 * @property {string | null} start
 * @property {Record<string, string>} looks
 * @property {Record<string, string>} names
 * @property {Record<string, string>} story
 * @property {[string, string, string | null][]} messages
 * @property {string[]} quiet
 * @property {"circle" | "graph" | null} layout
 * @property {string | null} caption
 * @property {string | null} blocks
 * @property {string | null} sure
 * @property {string | null} timer
 * @property {number | null} patience
 */

/**
 * @typedef {object} RunData
 * @property {string} name
 * @property {string | null} title Of a run that branches off.
 * @property {boolean} served A server answers questions.
 * @property {string} command
 * @property {string} hash Of the recording.
 * @property {string} script The fault script.
 * @property {number} size Number of all nodes.
 * @property {number} end
 * @property {NodeData[]} nodes Of a large run, a sample.
 * @property {string[]} links Fields of the states that name other nodes.
 * @property {string[]} nodeFields Further such fields, which the picture doesn't draw.
 * @property {Words} words
 * @property {CensusData} census
 * @property {Traffic} traffic
 * @property {MessageColumns} messages
 * @property {[number, number] | null} logged Of a very long run, the period outside of which even a server has no messages.
 * @property {[number, number] | null} period That of --from and --to.
 * @property {Connection[]} connections
 * @property {Fault[]} faults
 * @property {Note[]} lines
 * @property {Note[]} errors
 * @property {Note[]} violations
 * @property {HistoryData[]} histories The violated ones.
 * @property {Explanation | null} explanation
 * @property {string | null} omissions Says which details the page leaves out.
 */

/** @typedef {{runs: RunData[], branches: string[]}} PageData `branches` are the titles of all runs that branch off. */

export {};
