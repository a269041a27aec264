package main

import "slices"

// pageLength is the number of elements in a full page. Sharing a million takes a thousand steps,
// and a change then copies some tens of kilobytes.
const pageLength = 1024

// paged is a sequence that a snapshot can capture without copying its elements.
type paged[T any] struct {
	pages  []page[T] // Invariant: none is empty, and all but the last are full
	length int
}

type page[T any] struct {
	elements []T
	// shared is set if another sequence may read the elements.
	shared bool
}

func (p *paged[T]) at(i int) T { return p.pages[i/pageLength].elements[i%pageLength] }

func (p *paged[T]) all(yield func(T) bool) {
	for _, page := range p.pages {
		for _, element := range page.elements {
			if !yield(element) {
				return
			}
		}
	}
}

// own returns the page of position i, which the caller may change.
func (p *paged[T]) own(i int) *page[T] {
	own := &p.pages[i/pageLength]
	if own.shared {
		*own = page[T]{elements: slices.Clone(own.elements)}
	}
	return own
}

func (p *paged[T]) set(i int, element T) { p.own(i).elements[i%pageLength] = element }

func (p *paged[T]) push(element T) {
	if p.length%pageLength == 0 {
		p.pages = append(p.pages, page[T]{})
	}
	last := p.own(p.length)
	last.elements = append(last.elements, element)
	p.length++
}

func (p *paged[T]) dropLast() {
	p.length--
	i := p.length % pageLength
	if i == 0 {
		p.pages = slices.Delete(p.pages, len(p.pages)-1, len(p.pages))
		return
	}
	last := p.own(p.length)
	last.elements = slices.Delete(last.elements, i, i+1)
}

// share returns a copy. Both sequences copy a page before they first change it.
func (p *paged[T]) share() paged[T] {
	for i := range p.pages {
		p.pages[i].shared = true
	}
	return paged[T]{slices.Clone(p.pages), p.length}
}
