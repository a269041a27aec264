// Package report is a part of the benchmark suite and not for programs: it shows results to people:
// as tables on a terminal, side by side with verdicts, or as one HTML file.
//
//	files, or the targets of one file ---> [Source] ---> [Cases]: each scenario with the rounds of all sources that have it, a [Case]
//	                                                        |
//	                 [Figures]: columns of tables, rows of comparisons; which way is better
//	                                                        |
//	                                   [Judge]: ratio, [Interval], a word ---> [FailAbove], [Limit]: a [Gate] with its checks
//
//	[Print]      after a run, and [Write], an HTML file that needs nothing else: the same tables, remarks and figures
//	[Compare]    a block per scenario that sources share: figures, spread, ratios, verdicts, and latency by percentile
//	[Verdicts]   the same comparison with its gates, as Markdown or JSON
//
// # Verdicts
//
//   - A verdict claims only what holds for a whole 95 % confidence interval. A gate is passed if the interval is within
//     its limit, failed if it is beyond, and otherwise undecided. ../VERDICTS.md has the rule and its error rates.
//   - Rounds are compared, not writes. Sides of one run are compared within each round, which cancels a drift of the
//     machine; separate runs are compared as two samples, which does not.
//   - With fewer than [RoundsMin] rounds on either side there is no verdict. Disturbed rounds are left out if enough remain.
//
// # The page
//
//   - A [Page] is written by one template, whoever fills it in: a report on results, or fault injection with its [Timeline].
//   - A report begins with results that can't be used, if any, and then with the answer: one sentence, and a chart of the runs that it names.
//     Named rows have their rates as bars before that chart, and a color each.
//     Tables and other charts follow; warnings and set-ups come last, folded. The sentence rests on usable results only.
//   - Each table of ratios names its base. No message on a page has the directories of a path.
//   - It loads nothing: a content security policy in it forbids that. What is in it as text is escaped.
//   - All figures stand in tables, so that they can be read without script. What only charts need is in page.js: colors and dashes, and
//     lines by a setting. It gets the runs as JSON.
//   - The color-blind can tell lines apart: a test simulates how they see the colors.
//   - On a phone the summary shows p99 without scrolling sideways. On paper the page is black on white and whole.
//   - uPlot draws the charts: small enough to be in every file, without dependencies. It lies in assets/uplot as it was released (1.6.32).
//
// # Reading order
//
// figure.go and table.go, the tables of a run; overload.go; notes.go, its remarks; share.go, interval.go and judge.go,
// verdicts; gate.go and limit.go; compare.go with text_plot.go, and verdicts.go, their output; page.go, the page on
// results, with answer.go, page_tables.go and charts.go; rates.go, open loops at several rates; imported.go, histogram
// files; rows.go, named rows; machines.go, where nodes ran; html.go, what any page has; picture.go, histograms.go and
// histograms_svg.go, the SVG images. browser_test.go opens pages in Chromium, where go test has the tag browser.
package report
