package hosts

import (
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/millrace/millrace/cluster_benchmark/cleanup"
)

// promptVariable is set for ssh, and so for this program when ssh runs it to ask the user.
const promptVariable = "MILLRACE_SSH_PROMPT"

// promptWords begin the line that reports a prompt.
const promptWords = "ssh prompts for "

// withoutPrompts returns an environment in which ssh passes its prompts to [RefusePrompt].
// BatchMode does not apply to a jump host, to which ssh would send empty passwords until it is
// locked out.
func withoutPrompts() ([]string, error) {
	self, err := os.Executable()
	return append(os.Environ(), "SSH_ASKPASS="+self, "SSH_ASKPASS_REQUIRE=force", promptVariable+"=1"), err
}

// IsPrompt reports whether ssh has started this program to ask the user.
func IsPrompt() bool { return os.Getenv(promptVariable) != "" }

// RefusePrompt reports a prompt, and ends the ssh that waits for the answer.
func RefusePrompt(prompt string, words io.Writer) error {
	if os.Getenv("SSH_ASKPASS_PROMPT") == "none" { // a notice, such as to touch a hardware key
		return nil
	}
	first, _, _ := strings.Cut(prompt, "\n")
	fmt.Fprintf(words, "%s%q\n", promptWords, strings.TrimSpace(first))
	return cleanup.EndOwnGroup() // which has only ssh and its helpers, since that was detached
}
