import { type PointerEvent, type ReactNode, useRef, useState } from "react";
import type { Point } from "../kinds.ts";
import { useAgent, useEvents, useWatch } from "./mesh.ts";

const POINT_MS = 40;

function colorOf(name: string): string {
  const hue = [...name].reduce((sum, letter) => (sum * 47 + letter.charCodeAt(0)) % 360, 0);
  return `oklch(0.56 0.17 ${hue})`;
}

export function Avatar({ name }: { name: string }) {
  return (
    <span className="avatar" title={name} style={{ background: colorOf(name) }}>
      {name[0]}
    </span>
  );
}

interface MembersProps {
  owner: string;
  isOwner: boolean;
  attempt(call: Promise<unknown>): Promise<void>;
}

export function Members({ owner, isOwner, attempt }: MembersProps) {
  const { value: people = [] } = useWatch("board", owner, "people");
  const board = useAgent("board", owner);
  return (
    <>
      <ul id="members">
        {people.map(({ id, isOnline }) => (
          <li key={id} className={isOnline ? "online" : "away"}>
            <Avatar name={id} />
            <b>{id}</b>
            {isOwner && id !== owner && (
              <button
                type="button"
                aria-label={`Remove ${id}`}
                onClick={() => attempt(board.dismiss(id))}
              >
                ×
              </button>
            )}
          </li>
        ))}
      </ul>
      {isOwner && (
        <form action={(form) => attempt(board.invite(`${form.get("name")}`))}>
          <input name="name" aria-label="Invite" placeholder="Invite by name" required />
        </form>
      )}
    </>
  );
}

/** Shows the other members' pointers above its children. Its subscription also makes this user count as online. */
export function Cursors({
  owner,
  user,
  children,
}: {
  owner: string;
  user: string;
  children: ReactNode;
}) {
  // The same watch as that of `Members`.
  const { value: people = [] } = useWatch("board", owner, "people");
  const board = useAgent("board", owner);
  const [points, setPoints] = useState(new Map<string, Point>());
  const isResting = useRef(false);
  useEvents(
    "board",
    owner,
    { cursor: ({ user: id, ...at }) => setPoints((all) => new Map(all).set(id, at)) },
    // The board's own watch shows a refusal.
    { onError() {} },
  );

  async function point({ currentTarget, clientX, clientY }: PointerEvent) {
    if (isResting.current) return;
    const { left, top, width, height } = currentTarget.getBoundingClientRect();
    isResting.current = true;
    await Promise.allSettled([
      board.point({ x: (clientX - left) / width, y: (clientY - top) / height }),
      new Promise((resolve) => setTimeout(resolve, POINT_MS)),
    ]);
    isResting.current = false;
  }

  return (
    <main onPointerMove={point}>
      {children}
      {people.map(({ id, isOnline }) => {
        const at = points.get(id);
        if (at === undefined || !isOnline || id === user) return null;
        const style = { left: `${100 * at.x}%`, top: `${100 * at.y}%`, background: colorOf(id) };
        return (
          <span key={id} className="cursor" style={style}>
            {id}
          </span>
        );
      })}
    </main>
  );
}
