-- The length of all routes over that of all direct ways.
return function(run) return { stretch = run.figures.route / run.figures.direct } end
