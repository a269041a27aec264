package result

import (
	"testing"

	"github.com/millrace/millrace/internal/testenv"
)

func TestMain(m *testing.M) {
	testenv.Prepare()
	m.Run()
}
