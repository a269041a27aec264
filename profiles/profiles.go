package profiles

import (
	"embed"

	"github.com/millrace/millrace/internal/builtin"
)

//go:embed *.yaml
var files embed.FS

func init() { builtin.Register(files) }
