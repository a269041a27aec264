package report

import (
	"math"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

// seenBy are what the color-blind see of linear red, green and blue, after Machado, Oliveira and
// Fernandes 2009: first everybody else, then those without the cones for red, green and blue.
var seenBy = [][9]float64{
	{1, 0, 0, 0, 1, 0, 0, 0, 1},
	{0.152286, 1.052583, -0.204868, 0.114503, 0.786281, 0.099216, -0.003882, -0.048116, 1.051998},
	{0.367322, 0.860646, -0.227968, 0.280085, 0.672501, 0.047413, -0.011820, 0.042940, 0.968881},
	{1.255528, -0.076749, -0.178779, -0.078411, 0.930809, 0.147602, 0.004733, 0.691367, 0.303900},
}

// linear returns a color as in "#1f5fd6" as linear red, green and blue.
func linear(t *testing.T, text string) (c [3]float64) {
	t.Helper()
	for i := range c {
		v, err := strconv.ParseUint(text[1+2*i:3+2*i], 16, 8)
		if err != nil {
			t.Fatal(err)
		}
		if c[i] = float64(v) / 255; c[i] <= 0.04045 {
			c[i] /= 12.92
		} else {
			c[i] = math.Pow((c[i]+0.055)/1.055, 2.4)
		}
	}
	return c
}

func times(m [9]float64, c [3]float64) (out [3]float64) {
	for i := range out {
		out[i] = m[3*i]*c[0] + m[3*i+1]*c[1] + m[3*i+2]*c[2]
	}
	return out
}

// oklab returns where a color lies in a space in which distances are differences that people see:
// white is 1 from black.
func oklab(c [3]float64) [3]float64 {
	lms := times([9]float64{0.4122214708, 0.5363325363, 0.0514459929, 0.2119034982, 0.6806995451, 0.1073969566, 0.0883024619, 0.2817188376, 0.6299787005}, c)
	for i := range lms {
		lms[i] = math.Cbrt(max(0, lms[i]))
	}
	return times([9]float64{0.2104542553, 0.7936177850, -0.0040720468, 1.9779984951, -2.4285922050, 0.4505937099, 0.0259040371, 0.7827717662, -0.8086757660}, lms)
}

func luminance(c [3]float64) float64 { return 0.2126*c[0] + 0.7152*c[1] + 0.0722*c[2] }

// TestColors: lines can be told apart by everybody, on both backgrounds, and stand out from these.
func TestColors(t *testing.T) {
	css := asset("page.css")
	light, dark, _ := strings.Cut(css, "[data-theme=dark]")
	for theme, part := range map[string]string{"light": light, "dark": dark} {
		named := map[string]string{}
		for _, m := range regexp.MustCompile(`--([a-z0-9]+): (#[0-9a-f]{6});`).FindAllStringSubmatch(part, -1) {
			named[m[1]] = m[2]
		}
		back := luminance(linear(t, named["back"]))
		var colors [][3]float64
		for i := range 8 {
			c := linear(t, named["c"+strconv.Itoa(i)])
			if l := luminance(c); (max(l, back)+0.05)/(min(l, back)+0.05) < 3 {
				t.Errorf("%s: --c%d hardly stands out from the background", theme, i)
			}
			for j, other := range colors {
				for who, m := range seenBy {
					a, b := oklab(times(m, c)), oklab(times(m, other))
					if d := math.Hypot(math.Hypot(a[0]-b[0], a[1]-b[1]), a[2]-b[2]); d < 0.1 {
						t.Errorf("%s: --c%d and --c%d are %.2f apart for viewer %d, want 0.1", theme, i, j, d, who)
					}
				}
			}
			colors = append(colors, c)
		}
	}
}
