// Package result is a part of the benchmark suite and not for programs: it defines the suite's
// result format: one JSON object per line for each scenario, target and round, with conditions,
// figures and the result of the safety check.
//
//	run, peers ----> [Result] ----> results/<time>-<profile>.jsonl   never overwritten
//	                         \----> --json; for other tools --hgrm, --hlog, --benchfmt, --csv
//	compare, scripts <---- [ReadFile] ---- [Groups]: the rounds of one scenario, and their medians
//	compare, report  <---- [ReadHistograms] ---- .hgrm and .hlog, also of other programs: [Result.Imported]
//
// # Files
//
//   - While "schema" is 1, fields are only added, never renamed. Files with another schema are
//     refused.
//   - Tools may reformat files: results on several lines or in a list, UTF-16 with a byte order
//     mark, gzip or zstd.
//   - Nothing is skipped: other text, a result that is cut short and a damaged histogram are
//     refused with their line.
//   - CSV has a header and a line per result, with units in the column names. Columns are only
//     added, at the end. Those of overload are there only if a result has a capacity, a deadline or
//     a stall.
//   - In Go's benchmark format, versions are in comments, so that benchstat compares across them;
//     machines are in configuration lines.
//
// # Figures
//
//   - Latencies are in microseconds and cover answered operations only. Histograms have
//     nanoseconds, see [Encode]; they include writes answered after the measured time, while "ops"
//     and "series" count those answered within it.
//   - In an open loop (rate above 0), latency counts from the time when a write was due.
//   - With a deadline and a rate, "ops", "put_per_s" and the latencies cover only writes answered
//     in time. "overload" counts the others, which are no "errors".
//   - "stages_us" has the time that a random sample of writes spent in each stage, as defined by
//     package engine.
//   - cpu_s, wal_bytes, wal_syncs and frames are differences between two readings, one at each end
//     of the measured time. On a busy machine a reading may be late, so rates divide by counted_s,
//     the time between the readings.
//   - wal_direct_syncs and wal_ring_syncs are the parts of wal_syncs that wrote past the page cache
//     and that went through io_uring.
//   - wal_bytes, wal_syncs, loop_rounds and loop_wakes are sums over all nodes; a frame counts
//     once. If nodes run in other processes, cpu_s, alloc_bytes_per_op and max_rss_bytes are sums
//     over all processes. leader_cpu_s and follower_cpu_s then have the processor time of the
//     leader's process and the mean of the followers', if one node led all groups.
//   - "disturbance" has other load on the machine. [FindDisturbed] decides when that is too much.
//     The loops of "awake" count neither there nor in cpu_s.
//   - "pauses" has the times at which the machine itself stood still; see [Pauses.Explains]. They
//     affect no verdict. Their fields are absent if they could not be measured.
//   - "busy", "node_loads", "thread_waits" and "loopback_round_trip_us" are the evidence for
//     [Group.Bottleneck].
//   - If the suite was built without git, "commit" is "unknown" and "dirty" is null.
//
// # Validity
//
//   - "safety" is ok if everything was checked and is correct. Otherwise "reasons" lists the
//     violations, and "unproven" the reasons why something could not be checked: the run did not
//     finish, or nothing was acknowledged.
//   - "invalid" reflects the data available when the line was written: it is set for a generator
//     that fell behind, together with "generator_at_fault". Once all rounds are known, that counts
//     only if it happened in half of them ([FindDisturbed]).
//   - Results with the same "run" and "round" were interleaved, so ratios are computed within a
//     round ([Pairs], [MedianRatio]).
//   - A ceiling has its scenario's keys (nodes, store, net) for matching, although it has none of
//     these itself; its "safety" is null.
//
// # Reading order
//
// result.go, the line, with the fields of [setting.Scenario]; histogram.go; event.go; overload.go;
// file.go, and older.go for files of earlier releases; group.go, rounds and medians; ratio.go,
// ratios within a round; disturbance.go; pauses.go; field.go, with CSV, benchfmt.go and hgrm.go,
// files for other tools; build.go and machine.go. bottleneck.go says where writes wait, from the
// figures of load.go and threads_linux.go. sustained.go finds the highest rate that met a latency
// goal. imported.go reads histogram files, by imported_table.go and imported_log.go;
// imported_times.go interprets a log's times, imported_runs.go aligns joined logs, and
// imported_rate.go finds the rates. decoder.go decodes the histograms of any file, and
// imported_encodings.go the forms that only logs have. limits.go, imported_survey.go and
// imported_pattern.go bound what a file may cost to read.
package result
