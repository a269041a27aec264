// Package door lets tests reach the settings that engine.Config has only for them. An exported
// field or setter would become part of the API for good.
package door
