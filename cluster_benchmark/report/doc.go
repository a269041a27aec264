// Package report is a part of the benchmark suite and not for programs: it shows results to people:
// as tables on a terminal, side by side with verdicts, or as one HTML file.
//
//	files, or the targets of one file ---> [Source] ---> [Share]: each scenario with the rounds of all sources that have it, a [Case]
//	                                                        |
//	                 [Figures]: columns of tables, rows of comparisons; which way is better
//	                                                        |
//	                                   [Judge]: medians, spread, ratio, a word ---> [Gate]: what got worse by more than allowed
//
//	[Print]      after a run, and [Write], an HTML file that needs nothing else: the same tables, remarks and figures
//	[Compare]    a block per scenario that sources share: figures, spread, ratios, verdicts, and latency by percentile
//
// # Verdicts
//
//   - A difference counts when the Mann-Whitney U test over the rounds finds it at a level of 5 %, two-sided. It assumes nothing about how
//     rounds vary, but takes them for independent: measure two builds interleaved where a small difference matters.
//   - Rounds are compared, not puts. Millions of puts would make any difference significant, even between two runs of the same program:
//     the machine varies from one round to the next.
//   - With fewer than [RoundsMin] rounds on either side there is no verdict. [Gate] never passes what it can't judge.
//   - Rounds that were measured on a disturbed machine are named. Medians hardly change with a few of them, and there is no verdict if they are half.
//
// # The page
//
//   - A [Page] is written by one template, whoever fills it in: a report on results, or fault injection with its [Timeline].
//   - It loads nothing: a content security policy in it forbids that. What is in it as text is escaped.
//   - All figures stand in tables, so that they can be read without script. What only charts need is in page.js: colors and dashes, which runs
//     are drawn at first, and lines by a setting. It gets the runs as JSON.
//   - The color-blind can tell lines apart: a test simulates how they see the colors.
//   - On a phone the summary shows p99 without scrolling sideways. On paper the page is black on white and whole.
//   - uPlot draws the charts: small enough to be in every file, without dependencies. It lies in assets/uplot as it was released (1.6.32).
//
// # Reading order
//
// figure.go and table.go, the tables of a run; overload.go; notes.go, its remarks; share.go and judge.go, verdicts; compare.go; page.go, the page on
// results; html.go, what any page has. browser_test.go opens pages in Chromium, where go test has the tag browser.
package report
