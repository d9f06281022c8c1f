"""Decides what a context may show: selection only proposes, and packing only counts tokens. Pure.

`rules` has the table, and `stage` takes every proposal of a context through it. A rule gets one of the `lines`, and
the `evidence` of the context. The longer rules have modules of their own.

A wrongly added line costs tokens, and a wrongly hidden one may cost an allergy. So a guess about what a sentence means
may add a line, but should not hide one. The restrictions of keys are no rule here: `inputs` applies them earlier.
What stays with a team never gets here: the ranking hides it.
"""
