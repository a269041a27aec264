package leaks

import (
	"time"

	"go.uber.org/goleak"

	"github.com/millrace/millrace/internal/testenv"
)

// endMax is how long goroutines may take to end after the last test.
const endMax = 20 * time.Second

// VerifyTestMain runs all tests like goleak.VerifyTestMain, with the same options, after
// [testenv.Prepare].
func VerifyTestMain(m goleak.TestingM, options ...goleak.Option) {
	testenv.Prepare()
	goleak.VerifyTestMain(patient{m, options}, options...)
}

type patient struct {
	goleak.TestingM
	options []goleak.Option
}

// Run implements [goleak.TestingM].
func (p patient) Run() int {
	code := p.TestingM.Run()
	for end := time.Now().Add(endMax); code == 0 && time.Now().Before(end) && goleak.Find(p.options...) != nil; {
	}
	return code
}
