// The parts of the API's answers that the pages use, for the type checker only. `splay_protocol::api` defines them in full.

/**
 * @typedef {object} JobSummary
 * @property {string} id
 * @property {string} name
 * @property {string} owner
 * @property {string} state
 * @property {string} why
 * @property {string} [kill_cause]
 * @property {string} verdict
 * @property {number} instances
 * @property {number} running
 * @property {number} finished
 * @property {number} failed
 * @property {number} thread_errors
 * @property {number} submitted_at
 * @property {number | null} started_at
 * @property {number | null} ended_at
 * @property {boolean} private
 */

/**
 * @typedef {object} JobDetails
 * @property {Submission} submission
 * @property {string} seed
 * @property {Instance[]} members
 * @property {{p99_ms: number} | null} start_skew
 * @property {{done: number, steps: number, lateness: {p99_ms: number} | null} | null} churn
 * @property {JobEvent[]} history
 * @property {{name: string, state: string, outcome: string}[]} checks
 * @property {{lines: number}} logs
 * @property {{files: {position: number, path: string, why: string}[], interrupted_splayds: string[]}} missing_results
 * @property {number} [removed_at]
 */

/** @typedef {JobSummary & JobDetails} Job */

/**
 * @typedef {object} Submission
 * @property {string} description
 * @property {string[]} arguments
 * @property {Record<string, string | undefined>} environment
 * @property {boolean} exclusive
 * @property {string} [faults]
 */

/**
 * @typedef {object} Instance
 * @property {number} position
 * @property {string} splayd_name
 * @property {string} ip
 * @property {number} port
 * @property {string} state
 * @property {string | null} ending
 * @property {string} detail
 * @property {string} [thread_error]
 * @property {Usage | null} usage
 * @property {Usage} [current_usage]
 * @property {boolean} failed
 */

/**
 * @typedef {Record<"cpu_us" | "memory_bytes" | "sent_bytes" | "received_bytes" | "calls_made" | "thread_errors", number>} Usage
 */

/**
 * @typedef {{number: number, at: number} & (
 *   {kind: "state", state: string, why: string, kill_cause?: string}
 *   | {kind: "started", position: number, step: number}
 *   | {kind: "instance_ended", position: number, step: number, ending: string, detail: string}
 *   | {kind: "limit", position: number, limit: string, allowed: number, reached: number}
 *   | {kind: "moved", position: number, from: string, to: string}
 *   | {kind: "note", text: string}
 * )} JobEvent
 */

/** @typedef {{at: number, fault: string, over: boolean}} Fault The beginning or the end of one. */

/** @typedef {{at_us: number, position: number, kind: string, text: string}} LogLine */

/** @typedef {{position: number, path: string, bytes: number, received_bytes: number}} ResultFile */

/** @typedef {{name: string, role: string, created_at: number}} User */

/**
 * @typedef {object} Splayd
 * @property {string} id
 * @property {string} name
 * @property {string} state
 * @property {number} since
 * @property {string} address
 * @property {string} version
 * @property {Record<string, string>} labels
 * @property {string[]} degraded
 * @property {boolean} [drained]
 * @property {string} [exclusive]
 * @property {number} max_instances
 * @property {number} used_instances
 * @property {{load: number[], free_memory_bytes: number, uptime: number, clock?: number[]} | null} status
 */

/**
 * What a page gets when it's opened.
 * @typedef {object} Page
 * @property {HTMLElement} main Its place in the document.
 * @property {AbortSignal} signal Aborts when the user leaves it.
 * @property {User} me
 */

export {};
