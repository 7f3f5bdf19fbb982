import { type DragEvent, memo, startTransition, useCallback, useOptimistic, useState } from "react";
import type { Card, Column, Move } from "../kinds.ts";
import { useAgent, useWatch } from "./mesh.ts";
import { Avatar, Cursors, Members } from "./people.tsx";

const TITLES: Record<Column, string> = { todo: "To do", doing: "In progress", done: "Done" };
const COLUMNS = Object.keys(TITLES) as Column[];

/** What the board will look like after a move. */
function withMove(cards: Card[], { id, column, before }: Move): Card[] {
  const moved = cards.filter((card) => card.id === id).map((card) => ({ ...card, column }));
  const rest = cards.filter((card) => card.id !== id);
  const to = rest.findIndex((card) => card.id === before);
  return rest.toSpliced(to < 0 ? rest.length : to, 0, ...moved);
}

function dropAt(onMove: (move: Move) => void, column: Column, before?: string) {
  return {
    onDragOver: (event: DragEvent) => event.preventDefault(),
    onDrop(event: DragEvent) {
      const id = event.dataTransfer.getData("text/plain");
      event.preventDefault();
      event.stopPropagation();
      if (id !== before) onMove({ id, column, before });
    },
  };
}

export function Board({ owner, user }: { owner: string; user: string }) {
  const { value, error, status } = useWatch("board", owner, "cards");
  const board = useAgent("board", owner);
  const [cards, showMove] = useOptimistic(value ?? [], withMove);
  const [problem, setProblem] = useState("");

  const attempt = useCallback(async (call: Promise<unknown>) => {
    setProblem("");
    await call.catch(({ message }) => setProblem(message));
  }, []);
  const onMove = useCallback(
    (move: Move) =>
      startTransition(() => {
        showMove(move);
        return attempt(board.move(move));
      }),
    [board, attempt, showMove],
  );
  const onRemove = useCallback((id: string) => attempt(board.remove(id)), [board, attempt]);

  if (error?.code === "MESH_FORBIDDEN")
    return (
      <div className="panel">
        <h1>You are not a member</h1>
        <p>
          Ask {owner} for an invitation, or open <a href={`#${user}`}>your own board</a>.
        </p>
      </div>
    );
  return (
    <>
      <header>
        <h1>{owner}’s board</h1>
        <span className={`status ${status}`}>{status}</span>
        <p role="alert">{error?.message ?? problem}</p>
        <Members owner={owner} isOwner={owner === user} attempt={attempt} />
      </header>
      <Cursors owner={owner} user={user}>
        {COLUMNS.map((column) => {
          const own = cards.filter((card) => card.column === column);
          const add = (form: FormData) =>
            attempt(board.add({ column, title: `${form.get("title")}` }));
          return (
            <section
              key={column}
              id={column}
              aria-label={TITLES[column]}
              {...dropAt(onMove, column)}
            >
              <h2>
                {TITLES[column]} <small>{own.length}</small>
              </h2>
              <ul>
                {own.map((card) => (
                  <CardItem key={card.id} card={card} onMove={onMove} onRemove={onRemove} />
                ))}
              </ul>
              <form action={add}>
                <input name="title" aria-label="New card" placeholder="+ Add a card" required />
              </form>
            </section>
          );
        })}
      </Cursors>
    </>
  );
}

interface CardProps {
  card: Card;
  onMove(move: Move): void;
  onRemove(id: string): void;
}

/** A card that has not changed is the same object, so it is not rendered again. */
const CardItem = memo(({ card: { id, title, column, author }, onMove, onRemove }: CardProps) => {
  const next = COLUMNS[(COLUMNS.indexOf(column) + 1) % COLUMNS.length];
  return (
    <li
      draggable
      onDragStart={(event) => event.dataTransfer.setData("text/plain", id)}
      {...dropAt(onMove, column, id)}
    >
      <p>{title}</p>
      <footer>
        <Avatar name={author} />
        <button type="button" aria-label={`Delete ${title}`} onClick={() => onRemove(id)}>
          ×
        </button>
        <button
          type="button"
          aria-label={`Move ${title} to ${TITLES[next]}`}
          onClick={() => onMove({ id, column: next })}
        >
          →
        </button>
      </footer>
    </li>
  );
});
