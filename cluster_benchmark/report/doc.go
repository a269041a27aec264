// Package report is a part of the benchmark suite and not for programs: it presents results as
// terminal tables, as side-by-side comparisons with verdicts, or as a single HTML file.
//
//	files, or the targets of one file ---> [Source] ---> [Cases]: each scenario with the rounds of all sources that have it, a [Case]
//	                                                        |
//	                 [Figures]: columns of tables, rows of comparisons; which way is better
//	                                                        |
//	                                   [Judge]: ratio, [Interval], a word ---> [FailAbove], [Limit]: a [Gate] with its checks
//
//	[Print]      after a run, and [Write], a self-contained HTML file: the same tables, remarks and figures
//	[PrintBrief] one screen of these, after a run that also writes the page
//	[Compare]    a block per scenario that sources share: figures, spread, ratios, verdicts, and latency by percentile
//	[Verdicts]   the same comparison with its gates, as Markdown or JSON
//
// # Verdicts
//
//   - A verdict claims only what holds for a whole 95 % confidence interval. A gate is passed if
//     the interval is within its limit, failed if it is beyond, and otherwise undecided.
//     ../VERDICTS.md has the rule and its error rates.
//   - Each round is one sample; individual writes are not. Two sides from the same run are compared
//     round by round, which cancels out drift in the machine's speed. Separate runs are compared as
//     independent samples, which does not.
//   - With fewer than [RoundsMin] rounds on either side there is no verdict. Disturbed rounds are
//     left out if enough remain.
//
// # The page
//
//   - One template renders every [Page], both benchmark reports and fault injection reports with
//     their [Timeline].
//   - A report starts with any unusable results. Next comes the answer: a one-sentence summary of
//     the usable results, and a chart of the runs that it mentions. If the profile has named rows
//     or is a short sweep, each row gets a color and a throughput bar above that chart. Tables and
//     other charts follow. Warnings and setup details come last, collapsed.
//   - Interval logs, runs with events and long runs lead with rate and latency over time instead,
//     with a mark for each fault. An outage is a rate of zero and a gap in the latency.
//   - No chart shows a percentile without a request above it. A batch counts as one request.
//   - Each table of ratios names its baseline. Paths in messages are shortened to the file name.
//   - The page loads no external resources, which its content security policy enforces. All text is
//     escaped.
//   - All figures appear in tables, so they can be read without JavaScript. page.js receives the
//     runs as JSON and has the logic that only charts need: colors, dash patterns, and plotting
//     against a setting.
//   - The color-blind can tell lines apart: a test simulates how they see the colors.
//   - On a phone, the summary shows p99 without scrolling sideways. The page prints black on white,
//     with all sections expanded.
//   - uPlot draws the charts. It has no dependencies and is small enough to embed in every file.
//     assets/uplot holds an unmodified copy of release 1.6.32.
//
// # Reading order
//
// figure.go and table.go, the tables of a run; overload.go; notes.go, its remarks, with pauses.go;
// share.go, interval.go and judge.go, verdicts; gate.go and limit.go; compare.go with text_plot.go,
// and verdicts.go, their output; page.go, the page on results, with answer.go, page_tables.go,
// charts.go, over_time.go and support.go; rates.go, open loops at several rates; imported.go,
// histogram files; names.go and rows.go, the names of runs, named rows and short sweeps; screen.go,
// text_table.go, text_answer.go and text_brief.go, the layout in a terminal; rounds.go and
// marks.go, warnings of rounds and their cells; probes.go, the figures of a rate search; causes.go
// with bottleneck.go and answers.go, what limits a rate; machines.go, where nodes ran; html.go, what
// any page has; picture.go, histograms.go and histograms_svg.go, the SVG images.
// browser_test.go opens pages in Chromium, where go test has the tag browser.
package report
