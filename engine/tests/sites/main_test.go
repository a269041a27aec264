package sites

import (
	"testing"

	"github.com/millrace/millrace/engine/internal/testbed"
)

func TestMain(m *testing.M) { testbed.Main(m) }
