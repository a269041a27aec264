package scenes

// scenes lists all scenes by name.
var scenes = map[string]func(*stage){
	"order-of-calls":         orderOfCalls,
	"node-fails":             nodeFails,
	"burst-with-commit-hook": burstWithCommitHook,
	"small-beside-uploads":   smallBesideUploads,
	"pause-of-the-network":   pauseOfTheNetwork,

	"stall-with-deadlines":    stallWithDeadlines,
	"stall-with-commit-hook":  stallWithCommitHook,
	"stall-with-hang-ups":     stallWithHangUps,
	"workers-with-time":       workersWithTime,
	"requests-beside-bulk":    requestsBesideBulk,
	"bulk-after-cheap-writes": bulkAfterCheapWrites,
	"bulk-on-a-long-link":     bulkOnALongLink,
	"path-grows":              pathGrows,
	"overload-on-two-nodes":   overloadOnTwoNodes,

	"backlog-at-transfer":       backlogAtTransfer,
	"backlog-at-removal":        backlogAtRemoval,
	"backlog-at-close":          backlogAtClose,
	"transfer-beside-bulk":      transferBesideBulk,
	"bulk-at-transfer":          bulkAtTransfer,
	"bulk-at-priority":          bulkAtPriority,
	"bulk-at-close":             bulkAtClose,
	"small-bulk-at-transfer":    smallBulkAtTransfer,
	"small-bulk-at-removal":     smallBulkAtRemoval,
	"small-bulk-at-close":       smallBulkAtClose,
	"transfer-from-slow-leader": transferFromSlowLeader,
	"leader-callbacks":          leaderCallbacks,

	"slow-restore":             slowRestore,
	"learner-sees-every-entry": learnerSeesEveryEntry,
	"slow-host":                slowHost,
	"examine-healthy-node":     examineHealthyNode,

	"rolling-restart":     rollingRestart,
	"restart-of-all":      restartOfAll,
	"import-on-one-node":  importOnOneNode,
	"import-on-all-nodes": importOnAllNodes,
}
